import { openDigitalOcean } from '@holdfast/infra/providers/digitalocean';
import { describeFirewall } from '../firewall.contract.js';

describeFirewall('digitalocean', openDigitalOcean);
