"""Runs an instance's life against the front with boto3, and prints what it saw."""
import json
import os

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

settings = {"endpoint_url": os.environ["AWS_ENDPOINT_URL"], "config": Config(parameter_validation=False)}
ec2 = boto3.client("ec2", region_name="eu-central-1", **settings)
pricing = boto3.client("pricing", region_name="us-east-1", **settings)
TAGS = [{"Key": "holdfast-installation", "Value": "0"}]
refusals = {}


def tagged(*types):
    return {"TagSpecifications": [{"ResourceType": name, "Tags": TAGS} for name in types]}


def attempt(name, call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        refusals[name] = error.response["Error"]["Code"]


def wait(state):
    ec2.get_waiter(f"instance_{state}").wait(InstanceIds=ids, WaiterConfig={"Delay": 0.1, "MaxAttempts": 600})
    return ec2.describe_instances(InstanceIds=ids)["Reservations"][0]["Instances"][0]


foreign = ec2.describe_vpcs()["Vpcs"][0]["VpcId"]
attempt("deleteForeign", ec2.delete_vpc, VpcId=foreign)
attempt("tagForeign", ec2.create_tags, Resources=[foreign], Tags=TAGS)
attempt("createUntagged", ec2.allocate_address)
attempt("unlistedAction", ec2.describe_key_pairs)
attempt("againstModel", ec2.describe_vpcs, MaxResults=1)

vpc = ec2.create_vpc(CidrBlock="10.210.0.0/16", **tagged("vpc"))["Vpc"]["VpcId"]
subnet = ec2.create_subnet(VpcId=vpc, CidrBlock="10.210.0.0/24", AvailabilityZone="eu-central-1b", **tagged("subnet"))["Subnet"]["SubnetId"]
gateway = ec2.create_internet_gateway(**tagged("internet-gateway"))["InternetGateway"]["InternetGatewayId"]
ec2.attach_internet_gateway(VpcId=vpc, InternetGatewayId=gateway)
table = ec2.create_route_table(VpcId=vpc, **tagged("route-table"))["RouteTable"]["RouteTableId"]
ec2.create_route(RouteTableId=table, DestinationCidrBlock="0.0.0.0/0", GatewayId=gateway)
ec2.associate_route_table(RouteTableId=table, SubnetId=subnet)
group = ec2.create_security_group(VpcId=vpc, GroupName="one", Description="one", **tagged("security-group"))["GroupId"]
ec2.authorize_security_group_ingress(GroupId=group, IpPermissions=[{"IpProtocol": "-1", "UserIdGroupPairs": [{"GroupId": group}]}])

order = {
    "ImageId": ec2.describe_images(Owners=["136693071363"])["Images"][0]["ImageId"],
    "InstanceType": "t3.medium",
    "MinCount": 1,
    "MaxCount": 1,
    "NetworkInterfaces": [{"DeviceIndex": 0, "SubnetId": subnet, "Groups": [group], "AssociatePublicIpAddress": True, "SecondaryPrivateIpAddressCount": 1}],
    **tagged("instance", "volume", "network-interface"),
}
ids = list({ec2.run_instances(ClientToken="one", **order)["Instances"][0]["InstanceId"] for _ in range(2)})
attempt("changedOrder", ec2.run_instances, ClientToken="one", UserData="other", **order)
attempt("longUserData", ec2.run_instances, UserData="x" * 16385, **order)
attempt("groupInUse", ec2.delete_security_group, GroupId=group)

instance = wait("running")
interface = instance["NetworkInterfaces"][0]
second = next(entry["PrivateIpAddress"] for entry in interface["PrivateIpAddresses"] if not entry["Primary"])
address = ec2.allocate_address(Domain="vpc", **tagged("elastic-ip"))
ec2.associate_address(AllocationId=address["AllocationId"], NetworkInterfaceId=interface["NetworkInterfaceId"], PrivateIpAddress=second)
attempt("addressInUse", ec2.release_address, AllocationId=address["AllocationId"])
ec2.stop_instances(InstanceIds=ids, Force=True, SkipOsShutdown=True)
wait("stopped")
ec2.start_instances(InstanceIds=ids)
addresses = [instance["PublicIpAddress"], address["PublicIp"], wait("running").get("PublicIpAddress")]

ec2.terminate_instances(InstanceIds=ids)
wait("terminated")
ec2.release_address(AllocationId=address["AllocationId"])
ec2.delete_security_group(GroupId=group)
ec2.delete_subnet(SubnetId=subnet)
ec2.delete_route_table(RouteTableId=table)
attempt("vpcWithGateway", ec2.delete_vpc, VpcId=vpc)
ec2.detach_internet_gateway(VpcId=vpc, InternetGatewayId=gateway)
ec2.delete_internet_gateway(InternetGatewayId=gateway)
ec2.delete_vpc(VpcId=vpc)

pages = pricing.get_paginator("get_products").paginate(ServiceCode="AmazonVPC", PaginationConfig={"PageSize": 4})
print(json.dumps({"instances": len(ids), "addresses": addresses, "refusals": refusals, "pages": [len(page["PriceList"]) for page in pages]}))
