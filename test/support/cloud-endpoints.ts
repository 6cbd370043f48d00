/** The settings that send the calls for every cloud to `endpoint`, and keep AWS's SDK from looking for credentials. */
export const cloudEndpoints = (endpoint: string): Record<string, string> => ({
  HOLDFAST_HETZNER_ENDPOINT: endpoint,
  HOLDFAST_DIGITALOCEAN_ENDPOINT: endpoint,
  HOLDFAST_AWS_ENDPOINT: endpoint,
  AWS_EC2_METADATA_DISABLED: 'true',
});

/** Nothing can listen on port 0. */
export const NO_CLOUDS = cloudEndpoints('http://127.0.0.1:0');
