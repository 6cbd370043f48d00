import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ArtifactPins } from '@holdfast/domain';
import { ARTIFACTS_INSTALL_MS, coordinatesIn, repositoryPath } from './artifacts.js';
import { runWithRetries, type Report } from './command.js';

const itemOf = (coordinates: string): string => {
  const tags = ['groupId', 'artifactId', 'version', 'type', 'classifier'];
  const parts = coordinates.split(':').map((value, at) => `<${tags[at]}>${value}</${tags[at]}>`);
  return `<artifactItem>${parts.join('')}<outputDirectory>${join(repositoryPath(coordinates), '..')}</outputDirectory></artifactItem>`;
};

/** Fills a folder as a repository with exactly these files. Maven knows its user's mirrors, proxies and credentials. */
export const fetchWithMaven = async (pins: ArtifactPins, folder: string, report: Report): Promise<void> => {
  const project = `<project><modelVersion>4.0.0</modelVersion><groupId>holdfast</groupId><artifactId>pins</artifactId><version>1</version>
<build><plugins><plugin><artifactId>maven-dependency-plugin</artifactId><configuration><artifactItems>
${coordinatesIn(pins).map(itemOf).join('\n')}
</artifactItems></configuration></plugin></plugins></build></project>`;
  await writeFile(join(folder, 'pom.xml'), project);
  const env = { MAVEN_OPTS: `-XX:TieredStopAtLevel=1 ${process.env['MAVEN_OPTS'] ?? ''}` };
  await runWithRetries(['mvn', '--batch-mode', '--quiet', 'dependency:copy'], { cwd: folder, env, timeoutMs: ARTIFACTS_INSTALL_MS }, report);
};
