// The rules of docs/reference/conventions.md, checked against every call that a program reaches from `open()`.
import type ts from 'typescript-5'
import { expect, test } from 'vitest'
import { settledWithin } from '../../src/core/contracts/waiting.ts'
import { isAlthingError, open } from '../../src/index.ts'
import { type Exceptions, exceptions } from './exceptions.ts'
import {
  awaited,
  type Call,
  calls,
  checker,
  fieldsOf,
  isInternal,
  rootExports,
  typeOf,
} from './public-surface.ts'
import { errorOf } from './sample-calls.ts'

const withOptions = calls.filter(({ optionsAt }) => optionsAt >= 0)
const optionsOf = (call: Call): ts.Symbol[] => fieldsOf(call.parameters[call.optionsAt] as ts.Type)
const has = (type: ts.Type, name: string): boolean =>
  type.getProperties().some((each) => each.name.startsWith(name))

/** The options, and those nested in them. */
const options = withOptions.flatMap((call) =>
  optionsOf(call)
    .flatMap((option) => [option, ...(option.name === 'transaction' ? [] : fieldsOf(typeOf(option)))])
    .filter((option) => !isInternal(option) && typeOf(option).getCallSignatures().length === 0)
    .map((option) => ({ id: `${call.id}(${option.name})`, name: option.name, type: typeOf(option) })),
)

/** An exception that no longer applies fails too. */
function expectOnly(
  found: readonly { readonly id: string }[],
  allowed: Exceptions = {},
  details?: string,
): void {
  expect([...new Set(found.map(({ id }) => id))].toSorted(), details).toEqual(
    Object.values(allowed).flat().toSorted(),
  )
}

/** Expects each call to refuse the option by its name. */
async function expectRefusals(
  tried: readonly Call[],
  field: string,
  wording: RegExp,
  allowed?: Exceptions,
): Promise<void> {
  const found = []
  for (const call of tried) {
    await using althing = await open('memory:', { accept: ['durable'] })
    let error: unknown = 'it is still waiting'
    await settledWithin(
      althing.world,
      errorOf(althing, call, { [field]: 'soon' }).then((ended) => (error = ended)),
      30_000,
    )
    if (!isAlthingError(error, 'invalid-argument') || !wording.test(error.message))
      found.push({ id: call.id, error })
  }
  expectOnly(found, allowed, found.map(({ id, error }) => `${id}: ${String(error)}\n`).join(''))
}

test('the search reaches the services, their handles and the results of those', () => {
  expect(withOptions.map(({ id }) => id)).toEqual(
    expect.arrayContaining(['TypedStore.get', 'LockService.with', 'Queue.add', 'Consumer.commit']),
  )
})

test('every call refuses an unknown option', () =>
  expectRefusals(
    withOptions,
    'colour',
    /colour is not an option|rule is "colour"/,
    exceptions.unknownOptions,
  ))

test('every call that declares a timeout reads it as a duration', () => {
  const timed = withOptions.filter((call) => optionsOf(call).some(({ name }) => name === 'timeout'))
  return expectRefusals(timed, 'timeout', /timeout is "soon", but must be a length of time/)
})

test('every duration takes a text, and has no unit in its name', () => {
  const isTime = /^(ttl|delay|every|grace|timeout)$|(Timeout|Ttl|Every|For)$/
  const takesText = (type: ts.Type): boolean => checker.isTypeAssignableTo(checker.getStringType(), type)
  expectOnly(
    options.filter(({ name, type }) => name.endsWith('Ms') || (isTime.test(name) && !takesText(type))),
    exceptions.durations,
  )
})

test('every limit is called maxSomething', () => {
  expectOnly(options.filter(({ name }) => /Max$|^most$/.test(name)))
})

test('retries are set with attempts and backoff', () => {
  expectOnly(
    options.filter(({ name }) => /^(retry|retries|maxRetries|maxAttempts|pause)$/.test(name)),
    exceptions.retries,
  )
})

test('ended work is kept for keepFor', () => {
  expectOnly(
    options.filter(({ name }) => /^(retention|results|maxHistory|keep.+For)$/.test(name)),
    exceptions.retention,
  )
})

test('new work is deduplicated by id, and a repeated call by key', () => {
  const byId = ['Queue.add', 'Workflow.start', 'ComputeService.submit', 'EventStore.append']
  const byKey = ['Actors.call', 'Actors.tell', 'Workflow.signal', 'TransactionService.once']
  const wanted = [...byId.map((id) => `${id}(id)`), ...byKey.map((id) => `${id}(key)`)]
  expect(wanted.filter((each) => !options.some(({ id }) => id === each))).toEqual([])
})

test('every list works with for await', () => {
  const isList = (type: ts.Type): boolean =>
    has(type, 'flatMap') || /(Page|List)$/.test(type.getSymbol()?.name ?? '')
  expectOnly(
    calls.filter(
      ({ result }) => has(result, 'finally') && isList(awaited(result)) && !has(result, '__@asyncIterator'),
    ),
    exceptions.lists,
  )
})

test('a named handle comes from open, and the root exports its type', () => {
  const makers = calls.filter(
    ({ parameters: [first], result }) =>
      first === checker.getStringType() &&
      calls.some(({ owner }) => owner === result.getSymbol()?.name.replace('Typed', '')),
  )
  const ofServices = makers.filter(({ owner }) => owner.endsWith('Service') || owner === 'Atomics')
  expectOnly(
    ofServices.filter(({ name }) => name !== 'open'),
    exceptions.handles,
  )
  const opened = ofServices
    .filter(({ name }) => name === 'open')
    .map(({ result }) => result.symbol.name.replace('Typed', ''))
  expect(opened.filter((type) => !rootExports.some(({ name }) => name === type))).toEqual([])
})

test('whatever can be stopped has close, and works with await using', () => {
  const stoppable = calls.filter(({ result }) =>
    ['close', 'drain', 'stop'].some((name) => awaited(result).getProperty(name)),
  )
  expectOnly(
    stoppable.filter(
      ({ result }) =>
        !awaited(result).getProperty('close') ||
        !(has(awaited(result), '__@asyncDispose') || has(awaited(result), '__@dispose')),
    ),
  )
})

test('dead letters have the same three calls everywhere', () => {
  const wanted = ['Queue', 'Actors', 'Outbox', 'Topic'].flatMap((owner) =>
    ['deadLetters', 'replayDeadLetter', 'dropDeadLetter'].map((name) => `${owner}.${name}`),
  )
  expect(wanted.filter((each) => !calls.some(({ id }) => id === each))).toEqual([])
})
