import { openHetzner } from '@holdfast/infra/providers/hetzner';
import { describeOrders } from '../orders.contract.js';

describeOrders('hetzner', openHetzner);
