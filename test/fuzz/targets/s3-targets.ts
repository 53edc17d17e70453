import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { payloadOf } from '../../../src/interop/s3/payload.ts'
import { S3Error } from '../../../src/interop/s3/s3-error.ts'
import { parseRequest, withHoistedHeaders } from '../../../src/interop/s3/s3-request.ts'
import { authenticate } from '../../../src/interop/s3/signature.ts'
import { type FuzzTarget, normalized, PropertyViolation } from '../fuzz-target.ts'

const keys = new Map([['app', { secret: 'a-secret-of-the-tests' }]])
const credential = 'app/20260131/eu/s3/aws4_request'

function refused(error: unknown): string {
  if (!(error instanceof S3Error)) throw error
  return normalized(`${error.code} ${error.message.slice(0, 20)}`)
}

/** The URL, and a line for each header. */
function head(input: Buffer): string {
  const [url = '', ...lines] = input.toString('latin1').split('\n')
  try {
    const request = parseRequest(
      'PUT',
      url,
      lines.flatMap((line) => line.split(/: (.*)/s, 2)),
    )
    withHoistedHeaders(request)
    authenticate(request, keys, Date.parse('2026-01-31T12:00:00Z'))
  } catch (error) {
    return refused(error)
  }
  throw new PropertyViolation('signature', 'a request was taken without the secret')
}

async function chunks(input: Buffer): Promise<string> {
  const headers = new Map([['x-amz-trailer', 'x-amz-checksum-crc32']])
  const signed = { payload: 'STREAMING-UNSIGNED-PAYLOAD-TRAILER', checkNext: () => {} }
  const read = (pieces: Buffer[]): Promise<string> =>
    buffer(payloadOf(headers, signed, Readable.from(pieces)).data).then(
      (bytes) => `accepted ${bytes.toString('hex')}`,
      refused,
    )
  const half = input.length >> 1
  const outcome = await read([input])
  if (outcome !== (await read([input.subarray(0, half), input.subarray(half)])))
    throw new PropertyViolation('cuts', 'a body reads differently in two pieces')
  return outcome
}

/** What the S3 endpoint parses by itself. */
export function s3Targets(): FuzzTarget[] {
  const heads = [
    `/b/k%20%C3%A9?uploads\nhost: h\nx-amz-date: 20260131T120000Z\nx-amz-content-sha256: UNSIGNED-PAYLOAD\nauthorization: AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=host;x-amz-date, Signature=00`,
    `/b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=${credential}&X-Amz-Date=20260131T120000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&x-amz-meta-a=b&X-Amz-Signature=00\nhost: h`,
  ]
  const body = '1;chunk-signature=00\r\nn\r\n2\r\new\r\n0\r\nx-amz-checksum-crc32:a+NERQ==\r\n\r\n'
  const common = { area: 'wire', share: 1, maxInputBytes: 600 } as const
  return [
    { ...common, name: 's3-head', seeds: heads.map((each) => Buffer.from(each)), run: head },
    { ...common, name: 's3-chunks', seeds: [Buffer.from(body)], run: chunks },
  ]
}
