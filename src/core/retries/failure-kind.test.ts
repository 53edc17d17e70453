// The errors come from the providers' real packages, which get a scripted response.
import { createAnthropic } from '@ai-sdk/anthropic'
import { createOpenAI } from '@ai-sdk/openai'
import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import { createGateway, generateText, type LanguageModel, streamText } from 'ai'
import { expect, test } from 'vitest'
import { AlthingError } from '../contracts/errors.ts'
import { failureKind } from './failure-kind.ts'
import { judgeFailure, retryHintFor } from './judge-failure.ts'
import { revivedError, storedError } from './stored-error.ts'

function modelOf(provider: string, response: () => Response): LanguageModel {
  const options = { name: 'any', apiKey: 'key', baseURL: 'http://127.0.0.1:1', fetch: async () => response() }
  if (provider === 'anthropic') return createAnthropic(options)('claude-sonnet-4-5')
  if (provider === 'gateway') return createGateway(options)('any/model')
  return provider === 'openai' ? createOpenAI(options).chat('gpt') : createOpenAICompatible(options)('any')
}

const thrownBy = (model: LanguageModel, prompt: string | [] = 'hi') =>
  generateText({ model, prompt, maxRetries: 0 }).catch((error: unknown) => error)

/** A stored copy, and a step's error around it, must mean the same. */
function expectKind(error: unknown, kind: string): void {
  const copy = revivedError(storedError(error))
  const wrapped = new AlthingError('failed', 'the step failed', { cause: copy })
  expect([error, copy, wrapped].map((each) => failureKind(each))).toEqual([kind, kind, kind])
}

const noCredit = 'Your credit balance is too low to access the Anthropic API.'

test.each([
  ['openai', 429, { message: 'Over quota.', code: 'insufficient_quota' }, 'credit'],
  ['openai', 429, { message: 'Slow down.', code: 'rate_limit_exceeded' }, 'rate-limit'],
  ['openai', 400, { message: `Invalid value: ${noCredit}` }, 'refused'],
  ['anthropic', 400, { type: 'invalid_request_error', message: noCredit }, 'credit'],
  ['anthropic', 529, { type: 'overloaded_error', message: 'Overloaded' }, 'outage'],
  ['other', 400, { message: 'No.', details: [{ reason: 'API_KEY_INVALID' }] }, 'credentials'],
  ['other', 429, { message: 'You exceeded your current quota.', status: 'RESOURCE_EXHAUSTED' }, 'rate-limit'],
  ['other', 402, { message: 'Pay first.' }, 'credit'],
] as const)("%s's %i with %j is %s", async (provider, status, error, kind) => {
  const model = modelOf(provider, () => Response.json({ type: 'error', error }, { status }))
  expectKind(await thrownBy(model), kind)
})

test.each([
  ['anthropic', { type: 'overloaded_error', message: 'Overloaded' }, 'outage'],
  ['anthropic', { type: 'billing_error', message: 'No.' }, 'credit'],
  ['openai', { type: 'invalid_request_error', code: 'context_length_exceeded', message: 'No.' }, 'refused'],
  ['other', { code: 400, message: 'No.' }, 'refused'],
  ['other', { code: '429', message: 'No.' }, 'rate-limit'],
] as const)("%s's %j in a stream is %s", async (provider, error, kind) => {
  const event = `data: ${JSON.stringify({ type: 'error', error })}\n\n`
  const model = modelOf(provider, () => new Response(event))
  const errors: unknown[] = []
  const onError = (failure: { error: unknown }) => void errors.push(failure.error)
  await streamText({ model, prompt: 'hi', maxRetries: 0, onError }).consumeStream()
  expectKind(errors[0], kind)
})

test("the delay may be in the body, or in the headers of a gateway's cause", async () => {
  const error = { message: 'No.', type: 'rate_limit_exceeded', details: [{ retryDelay: '1.5s' }] }
  const inBody = modelOf('other', () => Response.json({ error }, { status: 429 }))
  const headers = { 'retry-after': '7' }
  const inCause = modelOf('gateway', () => Response.json({ error }, { status: 429, headers }))
  expect(retryHintFor(await thrownBy(inBody))).toEqual({ minDelayMs: 1_500 })
  expect(retryHintFor(await thrownBy(inCause))).toEqual({ minDelayMs: 7_000 })
})

test('an invalid prompt, or a 400 in a body, is final', async () => {
  const invalid = await thrownBy(modelOf('other', Response.error), [])
  for (const error of [invalid, new Error('no', { cause: { error: { code: 400 } } })]) {
    expect(retryHintFor(error)).toEqual({ reason: 'rejected' })
  }
})

const cancelled = (...codes: string[]) => ({
  $metadata: { httpStatusCode: 400 },
  CancellationReasons: codes.map((Code) => ({ Code })),
})

test.each([
  [{ name: 'TooManyRequestsException', $metadata: { httpStatusCode: 400 } }, 'retry'],
  [cancelled('None', 'TransactionConflict'), 'retry'],
  [cancelled('ConditionalCheckFailed', 'TransactionConflict'), 'fail'],
  [Object.assign(new Error('a channel of RabbitMQ'), { code: 404 }), 'retry'],
  [{ status: 402, message: 'Insufficient credits on this card' }, 'fail'],
])('the action for %j is %s', (error, action) => {
  expect(judgeFailure(error).action).toBe(action)
  expect(judgeFailure(revivedError(storedError(error))).action).toBe(action)
})

test('the body of a successful response is data', () => {
  const response = { status: 200, statusText: 'OK', config: {}, headers: {}, data: { code: 500 } }
  expect(judgeFailure(response).status).toBeUndefined()
})

test.each([
  { status: 422, message: 'Insufficient credits for this booking' },
  { status: 402, code: 'billing_error' },
  { status: 402, type: 'authentication_error' },
])("a shop's refusal %j is final", (fields) => {
  const error = Object.assign(new Error('refused'), fields)
  expect(judgeFailure(error).action).toBe('fail')
})

test("a delay in the body of another service's error counts", () => {
  const error = Object.assign(new Error('busy'), { status: 503, data: { retry_after: 60 } })
  expect(retryHintFor(error)).toEqual({ minDelayMs: 60_000 })
})
