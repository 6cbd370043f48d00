export { buildMachineImage, debianImage, listMachineImages, NotADownload, type BuildOptions, type MachineImage } from './build-machine-image.js';
export { DockerUnavailable } from './docker-api.js';
export { DockerProvider, type DockerProviderOptions } from './docker-provider.adapter.js';
export { ImageMissing, MACHINE_IMAGE, NotPackageSources } from './machine-image.js';
export { aptSettings } from './machine-image.js';
