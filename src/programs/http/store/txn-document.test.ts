import { expect, test } from 'vitest'
import { txnDocumentFrom } from './txn-document.ts'

test('a transaction with far too many operations is refused for the first of them', () => {
  let looked = 0
  const operation = {
    get op() {
      looked++
      return 'set'
    },
    key: 'a',
  }
  expect(() => txnDocumentFrom({ then: Array.from({ length: 55_000 }, () => operation) })).toThrow(
    expect.objectContaining({
      code: 'too-large',
      message: [
        'then has 55000 entries, but at most 128 are allowed',
        ...[0, 1, 2].map((i) => `then[${i}].op is "set", but must be put, delete or get`),
      ].join('; '),
      details: { field: 'then', limit: 128 },
    }),
  )
  expect(looked).toBeLessThan(100)
})

test('many fields that are not known are counted, and long names are cut', () => {
  const fields = Object.fromEntries(Array.from({ length: 1_000 }, (_, i) => [`${i}`.repeat(100), 1]))
  expect(() => txnDocumentFrom(fields)).toThrow(
    /^the document has ("\d{50,56}\.\.\.(, )?){5} and 995 more, which are not known there$/,
  )
})

test.each([
  [{ then: [{ op: 'get', key: 'a' }, { op: 'set' }] }, 'then[1].op is "set", but must be put, delete or get'],
  [{ then: [{ key: 'a' }] }, 'then[0].op is missing, but must be put, delete or get'],
  [{ then: [{ op: 'put', key: 5, value: 'a' }] }, 'then[0].key is 5, but must be a string'],
  [{ then: {} }, 'then is {}, but must be a list'],
  [{ than: [] }, 'the document has "than", which is not known there'],
  [{ else: [{ op: 'get', key: 'a', keys: true }] }, 'else[0] has "keys", which is not known there'],
  [[], 'the document is [], but must be an object'],
  [
    { compare: [{ key: 'a', target: 'version', op: '==', value: -1 }] },
    'compare[0].op is "==", but must be =, !=, < or >; compare[0].value is -1, but must be at least 0',
  ],
  [
    { then: [{ op: 'put', key: 'a', value: 'a', lease: 'no' }] },
    'then[0].lease is "no", but must be a number or keep',
  ],
  [
    { then: [{ op: 'put', key: 'a', valueBase64: '%' }] },
    'then[0].valueBase64 is "%", but must be bytes in base64',
  ],
  [{ then: [{ op: 'get', key: 'a', limit: 1.5 }] }, 'then[0].limit is 1.5, but must be a whole number'],
])('a transaction that is none names the place: %j', (document, message) => {
  expect(() => txnDocumentFrom(document)).toThrow(
    expect.objectContaining({ code: 'invalid-argument', message, outcome: 'none' }),
  )
})
