import { openDigitalOcean } from '@holdfast/infra/providers/digitalocean';
import { describeOrders } from '../orders.contract.js';

describeOrders('digitalocean', openDigitalOcean);
