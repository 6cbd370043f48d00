export { AnswerSigner, AnswerVerifier, loadOrCreateSigningKeys, verifySignedAnswer, type Signed, type SigningKeyFiles } from './answer-signing.js';
export { CodecEndpoint, createDataConverter, ENCRYPTED_ENCODING, EncryptionCodec, FAILURE_CONVERTER_PATH, PayloadRefused, SigningCodec, type JsonPayload } from './data-converter.js';
export { checkPayloadKeys, CodecKeyFileMalformed, loadOrCreateCodecKeys, parseCodecKeys, PayloadKeyMissing, type CodecKeys } from './codec-keys.js';
export {
  CALL_TIMEOUT_MS, connectTemporal, ensureSearchAttributes, SearchAttributeConflict, startAgain, startInstead, startOnce, withinCallTimeout,
  type StartOrder, type TemporalPlace, type WantedAttributes,
} from './client.js';
