"""Runs a server's life with Hetzner's own library, and prints what it saw as JSON."""

import json
import os
import time

from hcloud import APIException, Client
from hcloud.firewalls import FirewallRule
from hcloud.networks import NetworkSubnet

endpoint = os.environ["ENDPOINT"] + "/v1"
assert endpoint.startswith("http://127.0.0.1:")
client = Client(os.environ["TOKEN"], api_endpoint=endpoint, api_endpoint_hetzner=endpoint, poll_interval=0.05, poll_max_retries=1000)
seen = {}


def refusal(call):
    try:
        call()
    except APIException as error:
        return error.code
    return None


location = client.locations.get_by_name("fsn1")
key = client.ssh_keys.create("key", os.environ["PUBLIC_KEY"])
network = client.networks.create("net", "10.9.0.0/16", subnets=[NetworkSubnet("10.9.0.0/24", "cloud", location.network_zone)])
firewall = client.firewalls.create("wall", [FirewallRule("in", "tcp", ["0.0.0.0/0"], "22")]).firewall
group = client.placement_groups.create("group", "spread").placement_group
order = dict(
    name="one",
    server_type=client.server_types.get_by_name("cpx22"),
    image=client.images.get_by_name_and_architecture("debian-13", "x86"),
    location=location,
    ssh_keys=[key],
    networks=[network],
    firewalls=[firewall],
    placement_group=group,
    labels={"role": "test"},
)
created = client.servers.create(**order)
for action in [created.action, *created.next_actions]:
    action.wait_until_finished()
(server,) = client.servers.get_all(label_selector="role=test")
seen["server"] = [server.status, server.location.name, server.private_net[0].network.name, created.root_password]

address = client.floating_ips.create("ipv4", home_location=location, name="address").floating_ip
address.assign(server).wait_until_finished()
address.reload()
seen["holder"] = address.server.name
seen["refusals"] = [
    refusal(lambda: client.servers.create(**order)),
    refusal(lambda: client.servers.create(**{**order, "name": "no_host_name"})),
    refusal(lambda: client.servers.create(**{**order, "name": "two", "user_data": "x" * 32769})),
    refusal(lambda: server.update(labels={"role": "x" * 64})),
    refusal(address.delete),
    refusal(firewall.delete),
]

seen["states"] = []
for switch in [server.power_off, server.power_on]:
    switch().wait_until_finished()
    server.reload()
    seen["states"].append(server.status)

address.unassign().wait_until_finished()
server.delete().wait_until_finished()
seen["deleted"] = refusal(server.reload)
while client.firewalls.get_by_id(firewall.id).applied_to:
    time.sleep(0.05)
for resource in [address, firewall, group, key, network]:
    resource.delete()
print(json.dumps(seen))
