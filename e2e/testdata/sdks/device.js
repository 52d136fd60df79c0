// This program publishes one message at QoS 1 with a provider's SDK, and exits once the broker has acknowledged it.
// The message is the client ID. TestProviderSDKs runs it in a network namespace that reaches only a mock.
//
//   node device.js aws        ID CA CERTIFICATE KEY PORT
//   node device.js azure-x509 ID CA CERTIFICATE KEY
//   node device.js azure-sas  ID CA SHARED_KEY
'use strict';

const fs = require('fs');

// The name is reserved for examples (RFC 2606), so no provider can have it.
const host = 'broker.example.com';
const [kind, id, ca, ...rest] = process.argv.slice(2);
const read = (path) => fs.readFileSync(path, 'utf8');

async function aws(certificate, key, port) {
  const { iot, mqtt } = require('aws-iot-device-sdk-v2');
  const config = iot.AwsIotMqttConnectionConfigBuilder.new_mtls_builder_from_path(certificate, key)
    .with_certificate_authority_from_path(undefined, ca)
    .with_endpoint(host)
    .with_port(Number(port))
    .with_client_id(id)
    .build();
  const connection = new mqtt.MqttClient().new_connection(config);
  connection.on('error', fail);
  await connection.connect();
  await connection.publish(`devices/${id}/readings`, id, mqtt.QoS.AtLeastOnce);
  await connection.disconnect();
}

async function azure(login, options) {
  const { Client, Message } = require('azure-iot-device');
  const { Mqtt } = require('azure-iot-device-mqtt');
  const client = Client.fromConnectionString(`HostName=${host};DeviceId=${id};${login}`, Mqtt);
  // A retry would hide a failed first attempt.
  client.setRetryPolicy({ shouldRetry: () => false, nextRetryTimeout: () => -1 });
  await client.setOptions({ ca: read(ca), ...options });
  await client.open();
  await client.sendEvent(new Message(id));
  await client.close();
}

function fail(error) {
  console.error(error);
  process.exit(1);
}

const devices = {
  aws,
  'azure-x509': (certificate, key) => azure('x509=true', { cert: read(certificate), key: read(key) }),
  'azure-sas': (key) => azure(`SharedAccessKey=${key}`, {}),
};

// The native part of AWS's SDK does not keep the event loop alive, so a timer does.
setTimeout(fail, 120000, 'timed out');
devices[kind](...rest).then(() => process.exit(0), fail);
