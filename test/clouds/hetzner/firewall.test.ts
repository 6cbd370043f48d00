import { openHetzner } from '@holdfast/infra/providers/hetzner';
import { describeFirewall } from '../firewall.contract.js';

describeFirewall('hetzner', openHetzner);
