import { secretMethodsOf } from './oidc-client.js';

describe('the client’s secret is first sent', () => {
  const both = { token_endpoint_auth_methods_supported: ['client_secret_post', 'client_secret_basic'] };

  it('in the body to Google, and in the header to others that list the same methods', () => {
    expect(secretMethodsOf({ issuer: 'https://accounts.google.com', ...both })[0]).toBe('client_secret_post');
    expect(secretMethodsOf({ issuer: 'https://id.example.org', ...both })[0]).toBe('client_secret_basic');
  });

  it('in the header, and only there, if the provider lists no methods', () => {
    expect(secretMethodsOf({ issuer: 'https://id.example.org' })).toEqual(['client_secret_basic']);
  });
});
