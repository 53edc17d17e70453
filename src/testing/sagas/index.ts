/** Tests of sagas: {@link testSaga} skips time and crashes the worker, and {@link replaySaga} checks new code against stored histories. */
export { replaySaga } from './replay-saga.ts'
export { type SagaTest, type SagaTestOptions, testSaga } from './test-saga.ts'
