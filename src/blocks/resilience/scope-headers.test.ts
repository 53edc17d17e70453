import { expect, test } from 'vitest'
import { headersOfScope, limitsInHeaders } from './scope-headers.ts'

test('a scope goes over HTTP as the time and the retries that are left', () => {
  const headers = headersOfScope({ deadlineMs: 1_500.7, retriesLeft: 2 }, 1_000)
  expect(headers).toEqual({ 'althing-deadline-ms': '500', 'althing-retries-left': '2' })
  expect(limitsInHeaders(headers)).toEqual({ leftMs: 500, retriesLeft: 2 })
  expect(headersOfScope({ deadlineMs: 900, retriesLeft: Number.POSITIVE_INFINITY }, 1_000)).toEqual({
    'althing-deadline-ms': '0',
  })
})

test.each(['', '-1', '1.5', '1e3', '12345678901', ' 5', 'x'])('%j says nothing', (text) => {
  expect(limitsInHeaders({ 'althing-deadline-ms': text, 'althing-retries-left': [text, '1'] })).toEqual({
    leftMs: Number.POSITIVE_INFINITY,
    retriesLeft: Number.POSITIVE_INFINITY,
  })
})
