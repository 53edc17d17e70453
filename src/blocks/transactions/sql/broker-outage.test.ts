import { expect, test } from 'vitest'
import { refusal } from '../../../core/contracts/errors.ts'
import { isBrokerOutage } from './broker-outage.ts'

const refused = Object.assign(new Error('no'), { code: 'ECONNREFUSED' })

test.each([
  [new TypeError('fetch failed', { cause: new AggregateError([refused]) }), true],
  [new Error('Channel closed'), true],
  [new Error('Connection is closed.'), true],
  [{ retriable: true }, true],
  [{ status: 503 }, true],
  [refusal('overloaded', 'the queue is full'), true],
  [refusal('too-large', 'the job is too large'), false],
  [{ status: 400, retriable: false }, false],
  [new TypeError('x is not a function'), false],
  [undefined, false],
])('%o is an outage: %s', (error, isOutage) => expect(isBrokerOutage(error)).toBe(isOutage))
