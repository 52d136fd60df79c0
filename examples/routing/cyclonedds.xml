<!--
  Cyclone DDS across the tunnel. Save this file as /etc/cyclonedds.xml on each host, and set
  CYCLONEDDS_URI=file:///etc/cyclonedds.xml. Two kinds of host need one more element inside General.

  A device in a mapped subnet names the address that the hub sees. The other side lists that address too.

    <ExternalNetworkAddress>10.77.7.10</ExternalNetworkAddress>

  A program on a gateway's own host names the TUN interface. The other side lists the gateway's tunnel
  address, and the gateway's reach must name that address or "gateway".

    <Interfaces><NetworkInterface name="sheaf0"/></Interfaces>
-->
<CycloneDDS>
  <Domain id="any">
    <General>
      <!-- This keeps multicast for discovery in the host's own LAN, and sends all samples by unicast. -->
      <AllowMulticast>spdp</AllowMulticast>
    </General>
    <Discovery>
      <ParticipantIndex>auto</ParticipantIndex>
      <!--
        This lets 32 programs run on a host. Without it, the tenth program of Cyclone DDS 0.10 fails with
        "Failed to find a free participant index". Raise the limit on all hosts if one needs more. Each program
        announces itself once for each possible index at each Peer. sheaf merges those copies, so a higher
        limit adds little to the bill.
      -->
      <MaxAutoParticipantIndex>32</MaxAutoParticipantIndex>
      <!-- Write one Peer for each host on the other side. -->
      <Peers>
        <Peer address="10.2.0.10"/>
      </Peers>
    </Discovery>
  </Domain>
</CycloneDDS>
