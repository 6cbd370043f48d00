import { randomBytes, randomUUID } from 'node:crypto';
import {
  accept, ALERT_RULE_NAMES, ALERT_SETTINGS_FOLD, alertSettingsStream, decideChannel, decideRule, messageOf, ruleIn, VersionConflict, type AlertChannel, type AlertRuleName,
  type AlertSettings, type AlertSettingsEvent, type Decision, type DomainEvent, type EventStore, type RuleSetting, type StateFold,
} from '@holdfast/domain';
import { WEBHOOK_KEY_BYTES_MIN, webhookKeyOf } from '@holdfast/infra/configuration';
import { DestinationRefused, type ChannelAddress } from '@holdfast/infra/notifiers';
import { Body, Controller, Delete, Get, Inject, Param, Post, Put, Query } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers, Context, factOf, reason, reasonQuery, type RequestContext } from '../http/requests.js';
import { asDuration, asList, asName, trimmed } from '../http/values.js';
import { notFound, Problem, refused } from '../problems/problem.js';

const setting = {
  enabled: z.boolean(),
  forSeconds: z.int().min(0).max(86_400).meta({ description: 'How long the condition must last.' }),
  limit: z.number().positive().optional().meta({ description: 'Only for rules that have a unit.' }),
};
const ruleView = z
  .object({ name: z.enum(ALERT_RULE_NAMES), summary: z.string(), severity: z.enum(['critical', 'warning']), ...setting, unit: z.string().optional(), isDefault: z.boolean() })
  .meta({ id: 'AlertRule' });
const ruleList = z.object({ items: z.array(ruleView) }).meta({ id: 'AlertRuleList' });
const ruleBody = z.strictObject({ ...setting, forSeconds: asDuration(setting.forSeconds, 1_000), reason }).partial().meta({ id: 'AlertRuleBody' });

const urlOf = (pattern: RegExp, expected: string) => trimmed(z.string().max(2000).refine((text) => pattern.test(text) && URL.canParse(text), expected));
const channelName = asName(z.string().regex(/^[a-z0-9][a-z0-9._-]{0,62}$/, 'Expected 1 to 63 letters, digits, dots, hyphens and underscores.'));
const mailAddress = z.email({ pattern: z.regexes.html5Email }).max(254);
const report = z.enum(['alerts', 'operations']);
const reports = asList(z.array(asName(report)).min(1).max(2))
  .optional()
  .meta({ description: '`operations`: the end of each operation in the project. Default: `alerts`.' });
const channelBody = z
  .discriminatedUnion('kind', [
    z.strictObject({
      kind: z.literal('webhook'),
      name: channelName,
      url: urlOf(/^https?:\/\/[^/\\@?#]+(?:[/?]|$)/, 'Expected an address such as https://example.org/hook, without a user name or password.').meta({ description: 'Only its host is shown again.' }),
      secret: z
        .string()
        .max(200)
        .refine((text) => webhookKeyOf(text).length >= WEBHOOK_KEY_BYTES_MIN, `Expected whsec_ and at least ${WEBHOOK_KEY_BYTES_MIN} bytes in base64.`)
        .optional()
        .meta({ description: 'Signs the requests. If omitted, one is generated and shown once.' }),
      reports,
      reason,
    }),
    z.strictObject({
      kind: z.literal('mail'),
      name: channelName,
      url: urlOf(/^smtps?:\/\/[^/?#]+\/?$/, 'Expected an address such as smtps://user:password@mail.example.org, without options.').meta({ description: 'The mail server. Never shown again.' }),
      from: trimmed(mailAddress),
      to: asList(z.array(mailAddress).min(1).max(20)),
      reports,
      reason,
    }),
  ])
  .meta({ id: 'AlertChannelBody' });
const channelView = z
  .object({
    id: z.string(),
    name: z.string(),
    kind: z.enum(['mail', 'webhook']),
    target: z.string().meta({ description: 'The host of the webhook, or the recipients of the mail.' }),
    reports: z.array(report),
    failing: z.object({ since: z.iso.datetime(), problem: z.string() }).optional().meta({ description: 'Present while undeliverable messages are queued.' }),
  })
  .meta({ id: 'AlertChannel' });
const channelList = z.object({ items: z.array(channelView) }).meta({ id: 'AlertChannelList' });
const addedChannel = channelView
  .extend({ secret: z.string().optional().meta({ description: 'The webhook’s secret, if it was just generated. Shown only once.' }) })
  .meta({ id: 'AddedAlertChannel' });
const channelTest = z.object({ delivered: z.boolean(), problem: z.string().optional() }).meta({ id: 'AlertChannelTest' });

/** The rules and channels of the caller's project. */
@ApiTags('alerts')
@Controller('v1')
export class AlertSettingsController {
  constructor(@Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies) {}

  @Get('alert-rules')
  @Answers(200, 'Lists the alert rules as they apply in the project.', ruleList)
  async rules(@Context() context: RequestContext): Promise<z.infer<typeof ruleList>> {
    const settings = await this.read(context);
    return { items: ALERT_RULE_NAMES.map((name) => viewRule(settings, name)) };
  }

  @Put('alert-rules/:rule')
  @Answers(200, 'Changes the given settings of a rule for all clusters of the project.', ruleView)
  changeRule(@Context() context: RequestContext, @Param('rule') rule: string, @Body({ schema: ruleBody }) { reason: because, ...change }: z.infer<typeof ruleBody>): Promise<z.infer<typeof ruleView>> {
    return this.setRule(context, rule, change, because);
  }

  @Delete('alert-rules/:rule')
  @Answers(200, 'Restores the defaults of a rule.', ruleView)
  resetRule(@Context() context: RequestContext, @Param('rule') rule: string, @Query({ schema: reasonQuery }) query: z.infer<typeof reasonQuery>): Promise<z.infer<typeof ruleView>> {
    return this.setRule(context, rule, undefined, query.reason);
  }

  @Get('alert-channels')
  @Answers(200, 'Lists the project’s alert channels, without their secrets.', channelList)
  async channels(@Context() context: RequestContext): Promise<z.infer<typeof channelList>> {
    const { channels } = await this.read(context);
    const problems = await this.dependencies.alerts.tables.deliveryProblems(channels.map(({ id }) => id));
    return { items: channels.map((channel) => ({ ...viewChannel(channel), failing: problems.get(channel.id) })) };
  }

  @Post('alert-channels')
  @Answers(201, 'Adds a channel, which receives the project’s alerts, or the ends of its operations, from now on.', addedChannel)
  async addChannel(@Context() context: RequestContext, @Body({ schema: channelBody }) body: z.infer<typeof channelBody>): Promise<z.infer<typeof addedChannel>> {
    const { channels } = this.dependencies.alerts;
    const { name, kind, url } = body;
    await channels.check(new URL(url)).catch((error: unknown) => {
      throw error instanceof DestinationRefused ? new Problem(422, 'destination-refused', error.message, { errors: [{ field: 'url', code: 'destination-refused', detail: error.message }] }) : error;
    });
    const made = `whsec_${randomBytes(32).toString('base64')}`;
    const address: ChannelAddress = body.kind === 'mail' ? { kind: body.kind, url, from: body.from, to: body.to.join(', ') } : { kind: body.kind, url, secret: body.secret ?? made };
    const chosen = body.reports && { reports: report.options.filter((each) => body.reports?.includes(each)) };
    const channel: AlertChannel = { id: `ch-${randomBytes(8).toString('hex')}`, name, kind, target: address.kind === 'mail' ? address.to : new URL(url).host, ...chosen };
    await channels.store(channel.id, address);
    await this.change(context, (settings) => decideChannel(settings, context.token.project, channel), body.reason).catch(async (error: unknown) => {
      // After any other error the fact may have been stored.
      if (error instanceof Problem) await channels.forget(channel.id);
      throw error;
    });
    return { ...viewChannel(channel), ...(body.kind === 'webhook' && body.secret === undefined && { secret: made }) };
  }

  @Delete('alert-channels/:channel')
  @Answers(204, 'Removes a channel, by its id or name, with its secrets and its queued messages.')
  async removeChannel(@Context() context: RequestContext, @Param('channel') idOrName: string, @Query({ schema: reasonQuery }) query: z.infer<typeof reasonQuery>): Promise<void> {
    const channel = await this.findChannel(context, idOrName);
    await this.change(context, () => accept({ type: 'AlertChannelRemoved', data: { project: context.token.project, channel } }), query.reason);
    await this.dependencies.alerts.channels.forget(channel.id);
  }

  @Post('alert-channels/:channel/test')
  @Answers(200, 'Sends a test message now, and reports whether the receiver accepted it.', channelTest)
  async testChannel(@Context() context: RequestContext, @Param('channel') idOrName: string): Promise<z.infer<typeof channelTest>> {
    const { id, name } = await this.findChannel(context, idOrName);
    const { actor, token: { project } } = context;
    const message = { id: randomUUID(), type: 'test', timestamp: new Date().toISOString(), subject: `test of the channel ${name}`, text: `${actor} sent this test. Messages for project ${project} arrive here.`, data: { project, channel: name } };
    return this.dependencies.alerts.channels.notifier(id).send(message).then(() => ({ delivered: true }), (error: unknown) => ({ delivered: false, problem: messageOf(error) }));
  }

  private async setRule(context: RequestContext, given: string, change: Partial<RuleSetting> | undefined, because: string | undefined): Promise<z.infer<typeof ruleView>> {
    const name = ALERT_RULE_NAMES.find((each) => each === given);
    if (name === undefined) throw notFound('unknown-rule', `There is no rule ${given}. The rules are: ${ALERT_RULE_NAMES.join(', ')}.`);
    await this.change(context, (settings) => decideRule(settings, context.token.project, name, change), because);
    return viewRule(await this.read(context), name);
  }

  private async findChannel(context: RequestContext, idOrName: string): Promise<AlertChannel> {
    const channel = (await this.read(context)).channels.find(({ id, name }) => id === idOrName || name === idOrName);
    if (channel === undefined) throw notFound('unknown-channel', `There is no channel ${idOrName}.`);
    return channel;
  }

  private async read({ token }: RequestContext): Promise<AlertSettings> {
    return (await this.dependencies.store.readState(alertSettingsStream(token.project), ALERT_SETTINGS_FOLD))?.state ?? ALERT_SETTINGS_FOLD.initial;
  }

  private change(context: RequestContext, decide: (settings: AlertSettings) => Decision<AlertSettingsEvent>, because: string | undefined): Promise<void> {
    return recordDecision(this.dependencies.store, alertSettingsStream(context.token.project), ALERT_SETTINGS_FOLD, decide, context, because);
  }
}

const viewChannel = ({ reports = ['alerts'], ...channel }: AlertChannel): z.infer<typeof channelView> => ({ ...channel, reports: [...reports] });

const viewRule = (settings: AlertSettings, name: AlertRuleName): z.infer<typeof ruleView> => ({ name, ...ruleIn(settings, name), isDefault: Object.keys(settings.rules[name] ?? {}).length === 0 });

const ATTEMPTS_MAX = 5;

/** Appends what is decided on the stream's state, and decides again if somebody else was faster. Throws the refusal as a Problem. */
export const recordDecision = async <S>(store: EventStore, stream: string, fold: StateFold<S>, decide: (state: S) => Decision<DomainEvent>, context: RequestContext, because?: string): Promise<void> => {
  for (let attempt = 1; ; attempt += 1) {
    const found = await store.readState(stream, fold);
    const decision = decide(found?.state ?? fold.initial);
    if (!decision.accepted) throw refused(decision.refusal);
    try {
      if (decision.events.length > 0) await store.append(stream, found?.last.version ?? 'no-stream', decision.events.map((event) => factOf(event, context, because)));
      return;
    } catch (error) {
      if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
    }
  }
};
