// EC2 and the Pricing API. moto stands behind EC2, and the files beside this one step in where it is not AWS.
import type { Call, Front, FrontAnswer, FrontContext, FrontRequest } from '../server/types.js';
import { ACCOUNT, CREDENTIALS, isPermitted, OTHER_ACCOUNT, signerOf } from './access.js';
import { performEc2 } from './ec2.js';
import { heldIn } from './held.js';
import { terminate } from './instances.js';
import { Refusal, startMoto, type Moto } from './moto.js';
import { getProducts, REGIONS } from './pricing.js';
import { Region, type AwsFaults } from './region.js';
import { escaped } from './service-model.js';

const EFFECTS: Record<string, Call['effect']> = { RunInstances: 'create-server', AllocateAddress: 'create-address', AssociateAddress: 'move-address' };

const SERVICES = {
  ec2: {
    headers: { 'content-type': 'text/xml;charset=UTF-8', 'x-amzn-requestid': '0' },
    stranger: ['AuthFailure', 401],
    denied: ['UnauthorizedOperation', 403],
    throttled: ['RequestLimitExceeded', 503],
    error: ({ code, message }: Refusal) =>
      `<Response><Errors><Error><Code>${code}</Code><Message>${escaped(message)}</Message></Error></Errors><RequestID>0</RequestID></Response>`,
  },
  pricing: {
    headers: { 'content-type': 'application/x-amz-json-1.1' },
    stranger: ['UnrecognizedClientException', 400],
    denied: ['AccessDeniedException', 400],
    throttled: ['ThrottlingException', 400],
    error: ({ code, message }: Refusal) => JSON.stringify({ __type: code, Message: message }),
  },
} as const;

const bucketOf = (action: string): [size: number, perSecond: number] => {
  if (action === 'GetProducts') return [10, 5];
  if (action.startsWith('Describe')) return [100, 20];
  return /^(?:Run|Start|Stop)Instances$/.test(action) ? [5, 2] : [50, 5];
};

class AwsFront implements Front {
  readonly credentials = CREDENTIALS;
  readonly example = { region: 'eu-central-1', size: 't3.medium', largerSize: 'm6i.large', regionOfOtherNetwork: 'us-east-1' };
  private readonly regions = new Map<string, Region>();
  /** When each bucket is full again. */
  private readonly buckets = new Map<string, number>();

  constructor(
    private readonly moto: Moto,
    private readonly context: FrontContext,
  ) {
    for (const account of [ACCOUNT, OTHER_ACCOUNT]) {
      for (const region of Object.keys(REGIONS)) this.regions.set(`${account} ${region}`, new Region(moto.at(account, region), context));
    }
  }

  describe({ headers, body }: FrontRequest): Call {
    const parameters = new URLSearchParams(body);
    const name = headers['x-amz-target']?.toString().replace('AWSPriceListService.', '') ?? parameters.get('Action') ?? '';
    return { name, effect: /^(?:Describe|Get)/.test(name) || parameters.get('DryRun') === 'true' ? 'read' : (EFFECTS[name] ?? 'change') };
  }

  async handle(request: FrontRequest): Promise<FrontAnswer> {
    const faults: AwsFaults = this.context.faults;
    const name = request.headers['x-amz-target'] ? 'pricing' : 'ec2';
    const { headers, error, stranger, denied, throttled } = SERVICES[name];
    const answerTo = (refusal: Refusal): FrontAnswer => ({ status: refusal.status, headers, body: error(refusal) });
    const refuse = ([code, status]: readonly [string, number], message: string): FrontAnswer => answerTo(new Refusal(code, message, status));
    const action = this.describe(request).name;
    const signer = signerOf(request);
    const place = `${faults.isAnotherAccount ? OTHER_ACCOUNT : signer?.account} ${signer?.region}`;
    const region = this.regions.get(place);
    if (region === undefined || faults.refusesCredentials) return refuse(stranger, 'The credentials are not valid');
    if (faults.throttles) {
      faults.throttles -= 1;
      return refuse(throttled, 'Too many requests');
    }
    if (!this.takeToken(place, action)) return { ...refuse(throttled, 'Too many requests'), isOverLimit: true };
    if (signer?.region === faults.forbiddenRegion && action !== 'DescribeRegions')
      return refuse(denied, 'There is an explicit deny in a service control policy');
    if (faults.deniedActions?.includes(`${name}:${action}`) || (name === 'pricing' && !isPermitted(`pricing:${action}`, [], []))) {
      return refuse(denied, `No policy allows ${name}:${action}`);
    }
    try {
      return { status: 200, headers, body: await this.perform(name, region, action, request.body) };
    } catch (problem) {
      if (problem instanceof Refusal) return answerTo(problem);
      throw problem;
    }
  }

  async held(): ReturnType<Front['held']> {
    const regions = Object.keys(REGIONS).map((name) => this.regions.get(`${ACCOUNT} ${name}`)!);
    return (await Promise.all(regions.map((region) => region.inTurn(() => heldIn(region))))).flat();
  }

  async deleteServer(id: string): Promise<void> {
    const region = this.regionOf(id);
    const server = region.servers.get(id)!;
    terminate(region, server);
    await server.settled;
  }

  async removeLabels(id: string): Promise<void> {
    const region = this.regionOf(id);
    const resource = region.created.get(id)!;
    const keys = resource.tags.filter(({ Key }) => Key !== 'Name').map(({ Key }, index) => [`Tag.${index + 1}.Key`, Key]);
    resource.tags = [];
    await region.inTurn(() => region.moto('DeleteTags', { 'ResourceId.1': id, ...Object.fromEntries(keys) }));
  }

  async stop(): Promise<void> {
    for (const region of this.regions.values()) await region.inTurn(async () => (region.isStopped = true));
    await this.moto.stop();
  }

  private async perform(service: keyof typeof SERVICES, region: Region, action: string, body: string): Promise<string> {
    const model = this.moto.models[service];
    const check = (problems: string[]): void => {
      for (const problem of problems) this.context.violation(problem);
      if (problems.length > 0) throw new Refusal('ValidationError', problems.join('; '));
    };
    check(action in model.operations ? [] : [`${service} has no action ${action}`]);
    const parameters = Object.fromEntries(new URLSearchParams(body));
    const input = service === 'ec2' ? model.readQuery(action, parameters) : JSON.parse(body);
    check(model.problems(action, 'input', input));
    const answer = service === 'ec2' ? await region.inTurn(() => performEc2(region, action, input, parameters)) : getProducts(input);
    for (const problem of model.problems(action, 'output', answer)) this.context.violation(problem);
    return service === 'ec2' ? model.writeXml(action, answer) : JSON.stringify(answer);
  }

  private takeToken(place: string, action: string): boolean {
    const [size, perSecond] = bucketOf(action);
    const now = this.context.time.now();
    const fullAt = Math.max(now, this.buckets.get(place + action) ?? 0) + 1000 / perSecond;
    if (fullAt - now > (size * 1000) / perSecond) return false;
    this.buckets.set(place + action, fullAt);
    return true;
  }

  private regionOf(serverId: string): Region {
    const region = [...this.regions.values()].find(({ servers }) => servers.has(serverId));
    if (region === undefined) throw new Error(`The AWS front has no instance ${serverId}.`);
    return region;
  }
}

export const startFront = async (context: FrontContext): Promise<Front> => new AwsFront(await startMoto(), context);
