import { openAws } from '@holdfast/infra/providers/aws';
import { describeFirewall } from '../firewall.contract.js';

describeFirewall('aws', openAws, 50);
