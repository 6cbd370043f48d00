import { openAws } from '@holdfast/infra/providers/aws';
import { describeProvider } from '../provider.contract.js';

describeProvider('aws', openAws);
