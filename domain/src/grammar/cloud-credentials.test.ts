import { describe, expect, it } from '@jest/globals';
import { cleanCloudCredentials, credentialFieldsOf, readCloudCredentials } from './cloud-credentials.js';

const KEY = { accessKeyId: 'DUMMYID', secretAccessKey: 'dummy/secret+1' };
const PROFILE = 'aws_access_key_id = DUMMYID\naws_secret_access_key = dummy/secret+1\n';
const TWO_PROFILES = `region = x\n[default]\naws_access_key_id=DUMMY2\naws_secret_access_key=dummy2\n[profile holdfast]\n${PROFILE}`;

describe('readCloudCredentials', () => {
  it.each([
    ['hetzner', '\ufeffdummy_1 \r\n\r\n'],
    ['hetzner', '# production\n"dummy_1"'],
    ['hetzner', "OTHER_TOKEN=x\nexport HCLOUD_TOKEN='dummy_1' # ours"],
    ['hetzner', 'active_context = "a"\n[[contexts]]\nname = "a"\ntoken = "dummy_1"'],
    ['digitalocean', 'access-token: dummy_1\ncontext: default'],
    ['digitalocean', '{"token":"dummy_1"}'],
  ])('finds the token for %s in %j', (provider, text) => {
    expect(readCloudCredentials(provider, text)).toEqual({ value: { token: 'dummy_1' } });
  });

  it.each([
    'Access key ID,Secret access key\r\nDUMMYID,dummy/secret+1\r\n',
    'sep=;\n"Secret access key";"Access key ID";Note\n"dummy/secret+1";"DUMMYID"\n;\nExported today',
    'User name,Password,Access key ID,Secret access key,Console login link\nana,"a,b",DUMMYID,dummy/secret+1,https://example.org',
    'AWSAccessKeyId=DUMMYID\nAWSSecretKey=dummy/secret+1',
    `[holdfast]\n; aws_access_key_id = FORMER\n${PROFILE}`,
    '$Env:AWS_ACCESS_KEY_ID="DUMMYID"\n$Env:AWS_SECRET_ACCESS_KEY="dummy/secret+1";',
    '{\n "AccessKey": {\n  "AccessKeyId": "DUMMYID",\n  "SessionToken": null,\n  "SecretAccessKey": "dummy\\/secret+1"\n }\n}',
  ])('finds the access key in %j', (text) => {
    expect(readCloudCredentials('aws', text)).toEqual({ value: KEY });
  });

  it('reads only the chosen profile, with its session token', () => {
    expect(readCloudCredentials('aws', `${TWO_PROFILES}aws_session_token = a+b==`, 'holdfast').value).toEqual({ ...KEY, sessionToken: 'a+b==' });
    expect(readCloudCredentials('aws', TWO_PROFILES, 'default').value).toEqual({ accessKeyId: 'DUMMY2', secretAccessKey: 'dummy2' });
    expect(readCloudCredentials('aws', TWO_PROFILES, 'other').problem).toBe('It has no section [other].');
  });

  it.each([
    ['several values', 'aws', TWO_PROFILES],
    ['several values', 'aws', 'Access key ID,Secret access key\nDUMMY1,dummy1\nDUMMY2,dummy2'],
    ['Secret access key is missing', 'aws', 'aws_access_key_id=DUMMYID'],
    ['Expected the CSV file', 'aws', 'dummy'],
    ['Expected only the API token', 'hetzner', 'DIGITALOCEAN_TOKEN=dummy'],
    ['Expected only the API token', 'hetzner', 'dummy1\ndummy2'],
    ['Expected only the API token', 'hetzner', ''],
    ['outside ASCII', 'hetzner', 'token=dummy…'],
    ['too large', 'hetzner', 'dummy'.repeat(30_000)],
  ])('says "%s" for %s, and quotes nothing', (cause, provider, text) => {
    const { problem } = readCloudCredentials(provider, text);
    expect(problem).toContain(cause);
    expect(problem).not.toMatch(/dummy/i);
  });
});

it('refuses the fields of another cloud', () => {
  expect(cleanCloudCredentials('hetzner', KEY).problem).toMatch(/hetzner [a-z ]+: token\.$/);
  expect(credentialFieldsOf('constructor')).toEqual([]);
});
