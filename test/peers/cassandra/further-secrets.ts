import { expect } from '@jest/globals';
import { LAYOUT } from '../../../engines/src/cassandra/layout.js';
import { nodetool } from '../../../engines/src/cassandra/nodetool.js';
import type { FurtherSecrets } from '../internal-passwords.js';

/** The password of JMX. */
export const furtherSecrets: FurtherSecrets = async (scene) => {
  const [node, copy] = [scene.member(), 'former-jmx.password'];
  await node.machine.writeFile(copy, await node.machine.readFile(LAYOUT.jmxPassword));
  return async () => {
    const options = ['-h', '127.0.0.1', '-p', (await node.machine.readFile(LAYOUT.jmxPort)).trim(), '-u', 'holdfast', '-pwf', copy];
    const argv = ['sh', LAYOUT.tool, 'org.apache.cassandra.tools.NodeTool', ...options, 'version'] as const;
    const { stdout, stderr } = await node.machine.exec({ argv, timeoutMs: 120_000 });
    expect(stdout + stderr).toMatch(/Invalid username or password/);
    expect(await nodetool(node, 'version')).toContain('ReleaseVersion');
  };
};
