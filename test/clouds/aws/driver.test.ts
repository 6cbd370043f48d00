import { jest } from '@jest/globals';
import { openAws } from '@holdfast/infra/providers/aws';
import { describeCloudDriver } from '../driver.contract.js';

jest.setTimeout(300_000);
describeCloudDriver('aws', openAws, { speed: 50 });
