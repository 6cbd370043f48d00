import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { devNull } from 'node:os';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { pythonWith } from '../server/python.js';
import { ServiceModel } from './service-model.js';

export const awsPython = (): Promise<string> => pythonWith(['moto[ec2]==5.2.7', 'boto3==1.45.15', 'botocore==1.45.15', 'flask==3.1.3', 'flask-cors==6.1.0']);

/** All that Python's AWS libraries get: no proxy, no real credentials and no metadata service. */
export const PYTHON_ENV = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull,
  AWS_ACCESS_KEY_ID: 'dummy',
  AWS_SECRET_ACCESS_KEY: 'dummy',
  AWS_ENDPOINT_URL: 'http://127.0.0.1:0',
};

export class Refusal extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly status = 400,
  ) {
    super(message);
  }
}

/** Takes the parameters as they are on the wire, and throws Refusal. */
export type AskMoto = <T>(action: string, parameters?: Record<string, string>) => Promise<T>;

export interface Moto {
  readonly models: Record<'ec2' | 'pricing', ServiceModel>;
  at(account: string, region: string): AskMoto;
  stop(): Promise<void>;
}

export const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export const startMoto = async (): Promise<Moto> => {
  const env = { ...PYTHON_ENV, MOTO_AMIS_PATH: beside('images.json'), MOTO_ENABLE_AMI_VALIDATION: '1', MOTO_EC2_ENABLE_INSTANCE_TYPE_VALIDATION: '1' };
  const child = spawn(await awsPython(), [beside('moto-server.py')], { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(child, 'exit');
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), ended]);
  if (typeof line !== 'string') throw new Error('moto did not start; the reason is above.');
  const { port, models } = JSON.parse(line) as { port: number; models: string };
  const ec2 = new ServiceModel(`${models}/ec2/2016-11-15`);

  const at = (account: string, region: string): AskMoto => {
    const authorization = `AWS4-HMAC-SHA256 Credential=dummy/20260101/${region}/ec2/aws4_request, SignedHeaders=host, Signature=0`;
    const headers = { authorization, 'x-moto-account-id': account, 'content-type': 'application/x-www-form-urlencoded' };
    const post = async (body: string): Promise<string> => {
      const [response] = (await once(request({ host: '127.0.0.1', port, method: 'POST', headers, agent: false }).end(body), 'response')) as [IncomingMessage];
      const xml = await text(response);
      if (response.statusCode === 200) return xml;
      const [code, message = ''] = [/<Code>([^<]*)/, /<Message>([^<]*)/].map((element) => element.exec(xml)?.[1]);
      throw code === undefined ? new Error(`moto answered ${response.statusCode} to ${body.slice(0, 200)}`) : new Refusal(code, message, response.statusCode);
    };
    // moto is slow, and nothing in it changes by itself.
    const reads = new Map<string, string>();
    return async <T>(Action: string, parameters = {}) => {
      const body = new URLSearchParams({ Action, Version: '2016-11-15', ...parameters }).toString();
      if (!Action.startsWith('Describe')) reads.clear();
      const xml = reads.get(body) ?? (await post(body));
      reads.set(body, xml);
      return ec2.readXml(Action, xml) as T;
    };
  };
  const stop = async (): Promise<void> => {
    child.stdin.end();
    await ended;
  };
  return { models: { ec2, pricing: new ServiceModel(`${models}/pricing/2017-10-15`) }, at, stop };
};
