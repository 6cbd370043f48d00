import type { PackageUpdate, PinnedBuild } from '@holdfast/domain';
import { buildName, isNewerBuild } from './artifacts.js';

/**
 * The update to Holdfast's build, which is never a downgrade. It stays pending until the server was started from it.
 * @param chosen the build that the machine uses for the next start
 * @param services the text of its services' definitions
 */
export const pinnedUpdate = (software: string, build: PinnedBuild, chosen: string, services: string): PackageUpdate | undefined => {
  const to = buildName(build.pins);
  const inServices = services.match(new RegExp(`(?<=/${software}-${build.version}/)[\\d.]+-\\d+`, 'g')) ?? [];
  const from = [...inServices, chosen].find((name) => isNewerBuild(to, name));
  return from === undefined || isNewerBuild(chosen, to) ? undefined : { name: software, from, to, isSecurityFix: false };
};

export const whyBuildIsLost = (home: string, choice: string, { pins }: PinnedBuild): string =>
  `Its programs in ${home} are gone, and this Holdfast installs only ${buildName(pins)}. Restore the folder, or delete ${choice} to accept that build.`;
