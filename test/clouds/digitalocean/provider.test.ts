import { openDigitalOcean } from '@holdfast/infra/providers/digitalocean';
import { describeProvider } from '../provider.contract.js';

describeProvider('digitalocean', openDigitalOcean);
