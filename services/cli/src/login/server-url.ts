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
