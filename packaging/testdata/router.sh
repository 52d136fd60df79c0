# router.sh COMMAND... runs a command in a disposable test machine that poses as OpenWrt. It hides
# systemd, and provides stand-ins for uci and procd around the real init script.
mount -t tmpfs none /run
touch /etc/openwrt_release
install -D /srv/sheaf.init /srv/router/etc/init.d/sheaf
install -D /srv/sheaf.config /srv/router/etc/config/sheaf

install /dev/stdin /usr/bin/uci <<'EOF'
#!/bin/sh
[ "$1" != set ] || echo "$2" | sed -E 's/sheaf\.(.*)\.(.*)=/config sheaf \1; option \2 /' >>/srv/router/etc/config/sheaf
EOF

install /dev/stdin /etc/init.d/sheaf <<'EOF'
#!/bin/sh
[ "$1" = restart ] || exit 0
$(busybox ash /srv/rc.sh /srv/router /usr/bin/sheaf | sed -n 's/^command //p') >/srv/log 2>&1 &
EOF

exec "$@"
