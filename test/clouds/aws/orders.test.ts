import { openAws } from '@holdfast/infra/providers/aws';
import { describeOrders } from '../orders.contract.js';

describeOrders('aws', openAws);
