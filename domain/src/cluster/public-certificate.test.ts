import { publicCertificateTroublesOf } from '../alert/public-certificate-alert.js';
import { BELONGINGS } from './belongings.js';
import { clusterFor, existing, PUBLIC_CERTIFICATE } from './cluster.test-support.js';
import { needsPublicCertificate, publicCertificateReference } from './public-certificate.js';
import { AcmeFailed } from '../ports/acme.js';

const [without, cluster] = [existing(...clusterFor('enable-acme')), existing(...clusterFor('disable-acme'))];
const day = (number: number): Date => new Date(Date.UTC(2027, 0, 1 + number));

describe('a public certificate', () => {
  it('is renewed after two thirds of its lifetime', () => {
    expect([59, 60].map((number) => needsPublicCertificate(cluster, day(number)))).toEqual([false, true]);
  });

  it('is ordered again for another name', () => {
    expect(needsPublicCertificate({ ...cluster, endpointOnNodes: { dnsName: 'other.db.test' } }, day(1))).toBe(true);
  });

  it('is never ordered for a cluster that has none', () => {
    expect([without, {}].map((each) => needsPublicCertificate(each, day(99)))).toEqual([false, false]);
  });

  it('raises an alert within the limit, but only once its renewal is overdue', () => {
    const alerts = (limit: number, number: number) => publicCertificateTroublesOf(cluster, limit, day(number));
    expect([alerts(15, 75), alerts(100, 62), publicCertificateTroublesOf(without, 15, day(89))]).toEqual([[], [], []]);
    expect(alerts(15, 76)).toMatchObject([{ rule: 'certificate', measure: { value: 14 }, evidence: expect.stringContaining(PUBLIC_CERTIFICATE.name) }]);
  });

  it('is not taken into a copy, whose plan says so', () => {
    const { isIn, clone } = BELONGINGS.publicCertificate;
    expect([isIn(cluster), isIn(without)]).toEqual([true, false]);
    expect((clone.says as (source: unknown, target: string) => string)(cluster, 'copy')).toContain('enable-acme copy');
  });

  it('is among the secrets that go with its cluster', () => expect(publicCertificateReference('cl-1')).toMatch(/^cluster\/cl-1\//));
  it('names a failed order in logs', () => expect(String(new AcmeFailed('acme-refused', 'No.'))).toBe('AcmeFailed: No.'));
});
