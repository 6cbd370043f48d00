// The API of a control plane whose members are played by the test. Member N shares its server with node N of the cluster `shop`.
import { CLUSTER_FOLD, clusterStream, type ControlPlaneMembers, type ExistingCluster } from '@holdfast/domain';
import { membersBeside } from '../../../domain/src/control-plane/members.test-support.js';
import { ApiHarness } from './api.harness.js';

export class MembersScene implements ControlPlaneMembers {
  api!: ApiHarness;
  leader = 3;
  lost: number[] = [];
  readonly moves: string[] = [];
  private clusterId = '';

  async open(): Promise<void> {
    this.api = await ApiHarness.open({ controlPlane: this });
    this.api.project();
    const { body } = await this.api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 3 });
    this.clusterId = body.operation.cluster.id;
    await this.api.facts.deployed(this.clusterId);
  }

  cluster = async (): Promise<ExistingCluster> => (await this.api.store.readState(clusterStream(this.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
  addresses: ControlPlaneMembers['addresses'] = () => membersBeside(undefined, 0);
  resources: ControlPlaneMembers['resources'] = async () => ({ address: '10.0.0.3', freeBytes: 2 ** 40, expiresAt: new Date('2099-01-01') });
  moveTo = async (name: string): Promise<void> => void this.moves.push(name);
  look: ControlPlaneMembers['look'] = async () => {
    const cluster = await this.cluster();
    return membersBeside(undefined, this.leader, ...this.lost).map((member, at) => ({ ...member, machine: { id: cluster.nodes[at]?.id ?? '', cluster } }));
  };
}
