// Maven downloads pinned files. It knows where they are, and its user's mirrors, proxies and credentials.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ArtifactPins } from '@holdfast/domain';
import { hasApt, unpackPackage } from './apt.js';
import { coordinatesIn, repositoryPath } from './artifacts.js';
import { findProgram, type Report } from './command.js';
import { offeredByConda } from './conda.js';
import { installFolder, writeStarter, type ListOffered } from './install-folder.js';
import { relink } from './java.js';

const itemOf = (coordinates: string): string => {
  const tags = ['groupId', 'artifactId', 'version', 'type', 'classifier'];
  const parts = coordinates.split(':').map((value, at) => `<${tags[at]}>${value}</${tags[at]}>`);
  return `<artifactItem>${parts.join('')}<outputDirectory>${dirname(repositoryPath(coordinates))}</outputDirectory></artifactItem>`;
};

/** A pom.xml. With MAVEN_ARGUMENTS, its folder becomes a repository with exactly these files. */
export const mavenProject = (pins: ArtifactPins): string => `<project><modelVersion>4.0.0</modelVersion>
<groupId>holdfast</groupId><artifactId>pins</artifactId><version>1</version>
<build><plugins><plugin><artifactId>maven-dependency-plugin</artifactId><version>3.8.1</version><configuration><artifactItems>
${coordinatesIn(pins).map(itemOf).join('\n')}
</artifactItems></configuration></plugin></plugins></build></project>`;

export const MAVEN_ARGUMENTS = ['--batch-mode', '--quiet', 'org.apache.maven.plugins:maven-dependency-plugin:copy'];

export const unpackMaven = (folder: string, report: Report): Promise<void> =>
  installFolder(folder, 'bin/mvn', async (made, scratch) => {
    report('Unpacking Maven into the tools folder …');
    await unpackPackage('maven', made, join(scratch, 'apt'), report);
    await relink(made, join(made, 'usr/share/maven'));
    await writeStarter(made, 'mvn', 'usr/share/maven/bin/mvn');
  });

export const offeredMaven: ListOffered = async (tools) => {
  const [own, folder, version] = [findProgram('mvn'), join(tools, 'maven-3'), '3'];
  if (own !== undefined) return [{ version, binDirectory: dirname(own) }];
  if (hasApt() || existsSync(folder)) return [{ version, binDirectory: join(folder, 'bin'), fetch: (report) => unpackMaven(folder, report) }];
  // conda-forge's mvn finds no Java by itself, so the installation is tested with the Java that comes with it.
  return [offeredByConda({ software: 'maven', version, packages: ['maven=3'], server: 'java' }, tools) ?? []].flat();
};
