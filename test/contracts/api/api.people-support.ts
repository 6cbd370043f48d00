import type { Role } from '@holdfast/domain';
import type { ApiHarness, Reply } from './api.harness.js';

export type Headers = Record<string, string>;

export const bearer = (token: string): Headers => ({ authorization: `Bearer ${token}` });

/** The installation's token, acting in a project. */
export const inProject = (project: string): Headers => ({ 'holdfast-project': project });

/** What a browser sends from Holdfast's own page, without the harness's token. */
export const OWN_PAGE: Headers = { authorization: '', 'sec-fetch-site': 'same-origin' };

/** The browser that got this answer to its sign-in. */
export const browserAfter = (reply: Pick<Reply, 'headers'>): Headers => {
  const cookie = [reply.headers['set-cookie']].flat().map(String).find((each) => each.includes('holdfast-session=hf_ses_'));
  if (cookie === undefined) throw new Error(`The answer sets no session: ${JSON.stringify(reply)}`);
  return { ...OWN_PAGE, cookie: cookie.split(';')[0] ?? '' };
};

export const secretInLink = ({ body }: Reply): string => {
  if (body.url === undefined) throw new Error(`The answer has no link: ${JSON.stringify(body)}`);
  return new URL(body.url).hash.split('=')[1] ?? '';
};

/** Invites a person, and returns their signed-in browser. */
export const join = async (api: ApiHarness, project: string, name: string, role: Role): Promise<Headers> => {
  const invitation = secretInLink(await api.post('/members', { name, role }, inProject(project)));
  return browserAfter(await api.post('/session', { invitation }, OWN_PAGE));
};

/** Creates a token of the caller. */
export const tokenOf = async (api: ApiHarness, caller: Headers, wish: object): Promise<Headers> => {
  const { status, body } = await api.post('/tokens', wish, caller);
  if (status !== 201) throw new Error(`No token was created: ${JSON.stringify(body)}`);
  return bearer(body.token);
};
