// For the suites.
export { callHttp, type HttpCall } from '../kit/http.js';
export { OPEN_SETTINGS } from './spec/parameters.js';
export { Api } from './v2/api.js';
