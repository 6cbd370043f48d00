"""A Droplet's life through DigitalOcean's own library. Prints what it saw as JSON."""
import json
import os
import time

from azure.core.exceptions import HttpResponseError
from azure.core.pipeline.policies import HeadersPolicy
from pydo import Client

token = os.environ["TOKEN"]
endpoints = {f"{api}endpoint": os.environ["ENDPOINT"] for api in ("", "inference_", "agent_", "agents_", "gateway_")}
# The default policy sends a token only over TLS, and the test server is plain HTTP on loopback.
client = Client(token, **endpoints, authentication_policy=HeadersPolicy({"Authorization": f"Bearer {token}"}), retry_total=0)


def finish(action):
    while client.actions.get(action["id"])["action"]["status"] == "in-progress":
        time.sleep(0.05)


def refusal(call):
    try:
        call()
    except HttpResponseError as error:
        return error.status_code


key_order = {"name": "key", "public_key": os.environ["PUBLIC_KEY"]}
key = client.ssh_keys.create(key_order)["ssh_key"]
vpc = client.vpcs.create({"name": "net", "region": "fra1"})["vpc"]
rules = [{"protocol": protocol, "ports": "0"} for protocol in ("tcp", "udp")]
firewall_order = {
    "name": "wall",
    "tags": ["team:db"],
    "inbound_rules": [{**rule, "sources": {"tags": ["team:db"]}} for rule in rules],
    "outbound_rules": [{**rule, "destinations": {"addresses": ["0.0.0.0/0"]}} for rule in rules],
}
refusals = {"unknown tag": refusal(lambda: client.firewalls.create(firewall_order))}
client.tags.create({"name": "team:db"})
firewall = client.firewalls.create(firewall_order)["firewall"]

order = {"name": "one", "region": "fra1", "size": "s-1vcpu-1gb", "image": "debian-13-x64", "ssh_keys": [key["fingerprint"]], "vpc_uuid": vpc["id"]}
created = client.droplets.create({**order, "tags": ["team:db"]})
finish(created["links"]["actions"][0])
[droplet] = client.droplets.list(tag_name="team:db")["droplets"]
reserved = client.reserved_ips.create({"droplet_id": droplet["id"]})
finish(reserved["links"]["actions"][0])
ip = reserved["reserved_ip"]["ip"]
holder = client.reserved_ips.get(ip)["reserved_ip"]["droplet"]["name"]

refusals["same key"] = refusal(lambda: client.ssh_keys.create(key_order))
refusals["tag with a dot"] = refusal(lambda: client.droplets.create({**order, "tags": ["a.b"]}))
refusals["large user data"] = refusal(lambda: client.droplets.create({**order, "user_data": "x" * 65537}))
refusals["second address"] = refusal(lambda: client.reserved_ips.create({"droplet_id": droplet["id"]}))
refusals["VPC with members"] = refusal(lambda: client.vpcs.delete(vpc["id"]))

states = [created["droplet"]["status"], droplet["status"]]
for action in ("power_off", "power_on"):
    finish(client.droplet_actions.post(droplet["id"], {"type": action})["action"])
    states.append(client.droplets.get(droplet["id"])["droplet"]["status"])

finish(client.reserved_ips_actions.post(ip, {"type": "unassign"})["action"])
client.reserved_ips.delete(ip)
client.droplets.destroy(droplet["id"])
while client.droplets.list()["meta"]["total"] > 0:
    time.sleep(0.05)
client.firewalls.delete(firewall["id"])
client.tags.delete("team:db")
client.ssh_keys.delete(key["id"])
client.vpcs.delete(vpc["id"])

networks = [[network["type"] for network in each["networks"]["v4"]] for each in (created["droplet"], droplet)]
print(json.dumps({"states": states, "networks": networks, "holder": holder, "refusals": refusals}))
