import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { payloadOf } from './payload.ts'
import { parseRequest } from './s3-request.ts'
import { authenticate } from './signature.ts'

// The example of a body with signed chunks and a signed trailer in Amazon's reference, with its made-up key.
const headers = {
  'content-encoding': 'aws-chunked',
  host: 's3.amazonaws.com',
  'x-amz-content-sha256': 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
  'x-amz-date': '20130524T000000Z',
  'x-amz-decoded-content-length': '66560',
  'x-amz-storage-class': 'REDUCED_REDUNDANCY',
  'x-amz-trailer': 'x-amz-checksum-crc32c',
}
const authorization = `AWS4-HMAC-SHA256 Credential=example/20130524/us-east-1/s3/aws4_request,SignedHeaders=${Object.keys(headers).join(';')},Signature=106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e`
const keys = new Map([['example', { secret: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY' }]])
const lines = [
  '10000;chunk-signature=b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2',
  'a'.repeat(65_536),
  '400;chunk-signature=1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7',
  'a'.repeat(1_024),
  '0;chunk-signature=2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992',
  'x-amz-checksum-crc32c:sOO8/Q==',
  'x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435',
  '\r\n',
]

function read(sent: readonly string[]): Promise<Buffer> {
  const request = parseRequest(
    'PUT',
    '/examplebucket/chunkObject.txt',
    Object.entries({ ...headers, authorization }).flat(),
  )
  const signed = authenticate(request, keys, Date.parse('2013-05-24T00:14:00Z'))
  const pieces = sent.join('\r\n').match(/.{1,61}/gs) ?? []
  return buffer(
    payloadOf(request.headers, signed, Readable.from(pieces.map((each) => Buffer.from(each)))).data,
  )
}

test('signed chunks give their bytes, wherever the network cuts them', async () => {
  expect(String(await read(lines))).toBe('a'.repeat(66_560))
})

test.each([
  ['a changed byte', lines.with(3, `${'a'.repeat(1_023)}b`)],
  ['a chunk left out', lines.toSpliced(2, 2)],
  ['a changed trailer', lines.with(5, 'x-amz-checksum-crc32c:AAAAAA==')],
  ['a trailer without its signature', lines.toSpliced(6, 1)],
])('signed chunks are refused with %s', async (_, sent) => {
  await expect(read(sent)).rejects.toMatchObject({ code: 'SignatureDoesNotMatch' })
})
