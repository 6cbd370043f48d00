import type { PackageRecipe } from '@holdfast/domain';

/** The system's OpenJDK. Debian 13 has no 17, so an engine that needs it gets Eclipse Temurin there. */
export const JAVA_RECIPE: PackageRecipe = {
  software: 'java',
  packagings: [
    { leading: 'openjdk-#-jre-headless', companions: [] },
    { leading: 'temurin-#-jre', companions: [] },
  ],
  versionParts: 1,
  programs: { in: '/usr/bin' },
  units: [],
  isGeneral: true,
  versions: ['17', '21'],
  inDebian: { bookworm: ['17'], trixie: ['21'] },
  fromMaker: [
    {
      versions: ['17'],
      releases: ['trixie'],
      architectures: ['amd64', 'arm64'],
      sources: [
        {
          id: 'adoptium',
          url: 'https://packages.adoptium.net/artifactory/deb',
          suite: '{release}',
          component: 'main',
          keyUrl: 'https://packages.adoptium.net/artifactory/api/gpg/key/public',
          fingerprint: '3B04D753C9050D9A5D343F39843C48A565F8F04B',
        },
      ],
    },
  ],
};
