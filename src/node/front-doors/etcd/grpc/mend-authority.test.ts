import fc from 'fast-check'
import { expect, test } from 'vitest'
import { mendedOpening } from './mend-authority.ts'

function frame(type: number, flags: number, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const head = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, type === 4 ? 0 : 1])
  head.writeUIntBE(payload.length, 0, 3)
  return Buffer.concat([head, payload])
}

const start = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame(4, 0)])
const ack = frame(4, 1)
/** POST, http, the path `/a`, the authority, and one more field. */
const request = (authority: Buffer): Buffer =>
  frame(1, 4, Buffer.concat([Buffer.from('838644022f6141', 'hex'), authority, Buffer.of(0x90)]))
const plain = (text: string): Buffer => Buffer.concat([Buffer.of(text.length), Buffer.from(text)])
// From RFC 7541, C.6.1 and C.4.1.
const huffmanUrl = Buffer.from('919d29ad171863c78f0b97c8e9ae82ae43d3', 'hex')
const huffmanHost = Buffer.from('8cf1e3c2e5f23a6ba0ab90f4ff', 'hex')

test.each([
  [huffmanUrl, plain('https:--www.example.com')],
  [plain('http://[::1]:2379'), plain('http:--[::1]:2379')],
  [huffmanHost, huffmanHost],
])('replaces the slashes of an authority, and drops the acknowledgement: %#', (sent, mended) => {
  const data = frame(0, 1, Buffer.alloc(5))
  expect(mendedOpening(Buffer.concat([start, ack, request(sent), data]), false)).toEqual(
    Buffer.concat([start, request(mended), data]),
  )
})

test('waits for the acknowledgement, and for a request unless the client is idle', () => {
  expect(mendedOpening(Buffer.concat([start, request(huffmanHost)]), true)).toBeUndefined()
  expect(
    mendedOpening(Buffer.concat([start, ack, request(huffmanUrl).subarray(0, 20)]), false),
  ).toBeUndefined()
  expect(mendedOpening(Buffer.concat([start, ack]), true)).toEqual(start)
})

test('hands on one whole frame, whatever a request holds', () => {
  const fields = fc.uint8Array({ maxLength: 40 })
  fc.assert(
    fc.property(fields, fc.boolean(), (bytes, isAuthority) => {
      const payload = isAuthority ? Buffer.from([0x41, 0x80 | bytes.length, ...bytes]) : bytes
      const mended = mendedOpening(Buffer.concat([start, ack, frame(1, 4, payload)]), false) as Buffer
      expect(mended.readUIntBE(start.length, 3)).toBe(mended.length - start.length - 9)
    }),
    { seed: 1, numRuns: 3_000 },
  )
})
