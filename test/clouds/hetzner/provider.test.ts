import { openHetzner } from '@holdfast/infra/providers/hetzner';
import { describeProvider } from '../provider.contract.js';

describeProvider('hetzner', openHetzner);
