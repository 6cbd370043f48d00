# shellcheck shell=sh
# A control plane on the same host shares the machine's prefix of units, so the machine's are known by their text.
# A line of a service, of a daemon for leases or addresses, of the firewall, and of a cloud machine's network.
own_units() (
  cd /etc/systemd/system && grep -ls -e '^ConditionPathExists=/var/lib/holdfast/wanted/' -e '^ExecStart=/usr/bin/perl /usr/local/lib/holdfast/' \
    -e '^ExecStart=/usr/sbin/nft -f /var/lib/holdfast/' -e '^Description=The addresses of a Holdfast machine' holdfast-*.service
)
