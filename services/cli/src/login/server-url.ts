import { readFileSync } from 'node:fs';
import { malformed } from '../problem.js';

export const isLoopback = ({ hostname }: URL): boolean => /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/.test(hostname);

/** `holdfast.example.org` is HTTPS; this computer is HTTP. Errors do not repeat the text, which may hold a secret. Throws CliFailure. */
export const serverUrlOf = (typed: string): string => {
  const text = typed.trim();
  if (/hf_(?:pat|ses)_/.test(text))
    throw malformed('A token must not be an argument: revoke this one, and give a new one to ./holdfast login URL --with-token.');
  const hasScheme = text.includes('://');
  const url = URL.parse(hasScheme ? text : `https://${text}`);
  if (url === null || !['http:', 'https:'].includes(url.protocol) || `${url.username}${url.password}${url.search}${url.hash}` !== '') {
    throw malformed("Give the server's URL without a user, query or fragment, such as https://holdfast.example.org.");
  }
  const { origin, pathname } = !hasScheme && isLoopback(url) ? new URL(`http://${text}`) : url;
  return `${origin}${pathname.replace(/\/+$/, '')}`;
};

/** The addresses in a list with commas. Throws CliFailure. */
export const serverUrlsOf = (typed: string): string[] => {
  const hasPath = /[^/:]\/[^/,]/.test(typed);
  return [...new Set(typed.split(hasPath ? /,(?=\s*https?:\/\/)/ : ',').map(serverUrlOf))];
};

/** Returns only the certificates in a file, which may also hold a key. Throws CliFailure. */
export const readAuthority = (file: string): string => {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    throw malformed(`--ca-file: ${file} cannot be read (${(error as NodeJS.ErrnoException).code}). Name the file with the server's CA certificate.`);
  }
  const certificates = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (certificates === null) throw malformed(`--ca-file: ${file} holds no certificate in PEM format. Name the file with the server's CA certificate.`);
  return `${certificates.join('\n')}\n`;
};
