import { expect, test } from 'vitest'
import { changedRules, type Values } from '../operator-orders.ts'
import type { PolicyRules } from '../policy-rules.ts'

const inCode = { breaker: { maxOpenFor: '1m' }, retry: { backoff: { first: '1s', max: '30s' } } } as const

test.each<[Values, PolicyRules]>([
  [{ breaker: { openForMax: '5s' } }, { breaker: { maxOpenFor: '5s' } }],
  [{ breaker: { openForMax: null } }, { breaker: {} }],
  [{ retry: { pause: '2s', attempts: 4 } }, { retry: { attempts: 4, backoff: { first: '2s', max: '30s' } } }],
  [{ retry: { maxPause: '9s' } }, { retry: { backoff: { first: '1s', max: '9s' } } }],
  [{ retry: { pauseMax: null } }, { retry: { backoff: { first: '1s' } } }],
  [{ retry: { pause: '2s', backoff: { first: '3s' } } }, { retry: { backoff: { first: '3s', max: '30s' } } }],
  [{ retry: { backoff: { most: '2s' } } }, { retry: { backoff: { max: '2s' } } }],
  [{ backoff: { first: '1s', most: '2s' } }, { retry: { backoff: { first: '1s', max: '2s' } } }],
])('the stored order %j still applies', (stored, changed) => {
  expect(changedRules(inCode, stored)).toEqual({ ...inCode, ...changed })
})
