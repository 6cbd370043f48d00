// The Pricing API, which moto lacks. The prices are made up. Each wanted product comes after similar ones that a loose filter would also get.
import type { GetProductsRequest } from '@aws-sdk/client-pricing';

type Product = [attributes: Record<string, string>, unit: string, dollars: number];

/** With the prefixes of their usage types. */
export const REGIONS: Record<string, string> = { 'eu-central-1': 'EUC1-', 'eu-west-1': 'EU-', 'us-east-1': '' };

const LARGE = { t3: 0.096, c6i: 0.097, m6i: 0.115, r6i: 0.152, c7i: 0.102, m7i: 0.121, r7i: 0.16, c7a: 0.117, m7a: 0.139, r7a: 0.184, m7g: 0.09 };
const FACTORS = { small: 0.25, medium: 0.5, large: 1, xlarge: 2, '2xlarge': 4, '4xlarge': 8, '8xlarge': 16 };
const PAGE_MAX = 30;

const machines = (instanceType: string, dollars: number): Product[] => {
  const product = { servicecode: 'AmazonEC2', productFamily: 'Compute Instance', instanceType, usagetype: `BoxUsage:${instanceType}` };
  const linux = { ...product, operatingSystem: 'Linux', tenancy: 'Shared', preInstalledSw: 'NA', capacitystatus: 'Used', operation: 'RunInstances' };
  return [
    [{ ...linux, operatingSystem: 'Windows', operation: 'RunInstances:0002' }, 'Hrs', dollars * 2],
    [{ ...linux, preInstalledSw: 'SQL Web', operation: 'RunInstances:0200' }, 'Hrs', dollars * 3],
    [{ ...linux, capacitystatus: 'AllocatedCapacityReservation', usagetype: `Reservation:${instanceType}` }, 'Hrs', 0],
    [linux, 'Hrs', dollars],
  ];
};

const PRODUCTS: Product[] = [
  ...Object.entries(LARGE).flatMap(([family, dollars]) => Object.entries(FACTORS).flatMap(([size, factor]) => machines(`${family}.${size}`, dollars * factor))),
  [{ servicecode: 'AmazonEC2', productFamily: 'System Operation', volumeApiName: 'gp3', usagetype: 'EBS:VolumeP-IOPS.gp3' }, 'IOPS-Mo', 0.006],
  [{ servicecode: 'AmazonEC2', productFamily: 'Storage', volumeApiName: 'gp3', usagetype: 'EBS:VolumeUsage.gp3' }, 'GB-Mo', 0.0952],
  [{ servicecode: 'AmazonVPC', group: 'VPCPublicIPv4Address', usagetype: 'PublicIPv4:IdleAddress' }, 'Hrs', 0.007],
  [{ servicecode: 'AmazonVPC', group: 'VPCPublicIPv4Address', usagetype: 'PublicIPv4:InUseAddress' }, 'Hrs', 0.005],
];

export const getProducts = ({ ServiceCode, Filters = [], MaxResults = PAGE_MAX, NextToken = '0' }: GetProductsRequest): object => {
  const found = Object.entries(REGIONS)
    .flatMap(([regionCode, prefix]) =>
      PRODUCTS.map(([fields, ...rate]): Product => [{ ...fields, regionCode, usagetype: prefix + fields['usagetype'] }, ...rate]),
    )
    .filter(([fields]) => fields['servicecode'] === ServiceCode)
    .filter(([fields]) => Filters.every(({ Type, Field, Value }) => (Type === 'ANY_OF' ? Value!.split(',') : [Value]).includes(fields[Field!])));
  const end = Number(NextToken) + Math.min(MaxResults, PAGE_MAX);
  const PriceList = found.slice(Number(NextToken), end).map(([{ productFamily, ...attributes }, unit, dollars]) => {
    const priceDimensions = { 'SKU.TERM.RATE': { unit, beginRange: '0', endRange: 'Inf', pricePerUnit: { USD: dollars.toFixed(10) } } };
    return JSON.stringify({ product: { productFamily, attributes }, serviceCode: ServiceCode, terms: { OnDemand: { 'SKU.TERM': { priceDimensions } } } });
  });
  return { FormatVersion: 'aws_v1', PriceList, NextToken: end < found.length ? String(end) : undefined };
};
