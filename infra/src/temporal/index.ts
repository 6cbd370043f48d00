export {
  AnswerSigner, AnswerVerifier, checkPayloadKeys, CodecKeyFileMalformed, loadOrCreateCodecKeys, loadOrCreateSigningKeys, parseCodecKeys,
  PayloadKeyMissing, verifySignedAnswer, type CodecKeys, type Signed, type SigningKeyFiles,
} from './keys.js';
export {
  answerKeyIdOf, CLAIMS, newCodecLine, PayloadKeys, readPayloadKeyInUse, readRetiredKeys, readUsedPayloadKeys, registerPayloadKey, retireKeys,
} from './keys.js';
export { CodecEndpoint, createDataConverter, ENCRYPTED_ENCODING, EncryptionCodec, FAILURE_CONVERTER_PATH, PayloadRefused, SigningCodec, type JsonPayload } from './data-converter.js';
export { CALL_TIMEOUT_MS, ensureSearchAttributes, startAgain, startInstead, startOnce, withinCallTimeout, type StartOrder, type WantedAttributes } from './client.js';
export { checkTemporal, connectTemporal, GRPC, hasStatus, TemporalProblem, type TemporalClient, type TemporalPlace } from './connection.js';
