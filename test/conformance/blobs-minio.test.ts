import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { openS3 } from '../../src/blocks/files/adapters/s3/open-s3.ts'
import { openBlobs } from '../../src/blocks/althing.ts'
import type { Blobs } from '../../src/core/contracts/blobs.ts'
import { examineServer } from '../../src/programs/diagnosis/examine-server.ts'
import { HttpFront } from '../engines/servers/http-front.ts'
import { quietWorld } from '../../src/engines/open/open-engine.ts'
import { S3Server, s3Login, s3Unavailable } from '../engines/servers/s3-server.ts'
import { describeBlobConformance, describeUntested } from './register.ts'

const world = quietWorld('.')
const credentials = { accessKeyId: s3Login.user, secretAccessKey: s3Login.password }
const capabilities = {
  durability: 'disk',
  // MinIO ignores `If-Match` on a delete, and on a missing object.
  conditionalWrites: false,
  verifiesReads: false,
  partBytesMin: 5 * 2 ** 20,
} as const
const unavailable = s3Unavailable('minio')
const text = Buffer.from('text')
let server: S3Server

async function blobsAt(prefix: string, front?: HttpFront): Promise<Blobs> {
  const blobs = await openBlobs(`${server.url(prefix, front?.port)}&conditionalWrites=true`, s3Login)
  onTestFinished(() => blobs.close())
  return blobs
}

const failure = (code: string): string => `<Error><Code>${code}</Code></Error>`

/** Answers the next requests of a method in place of the server. Status 0 closes the connection. */
function answerWith(front: HttpFront, method: string, ...answers: (readonly [number, string])[]): void {
  front.intercept = (asked, answer) => {
    const [status, body] = (asked.method === method && answers.shift()) || []
    if (status === undefined) return false
    asked.resume().on('end', () => (status === 0 ? answer.destroy() : answer.writeHead(status).end(body)))
    return true
  }
}

if (unavailable === undefined) {
  beforeAll(async () => {
    server = await S3Server.startMinio()
  })
  afterAll(() => server.stop())

  describeBlobConformance('MinIO', { capabilities }, async () => {
    const s3 = await openS3(world, { url: server.url('conformance'), credentials })
    return { world, open: () => s3.openBlobs(), [Symbol.asyncDispose]: () => s3.close() }
  })

  describe('blobs on MinIO', () => {
    test('report each failed condition, though MinIO closes the connection after it', async () => {
      const blobs = await blobsAt('refused')
      await blobs.put('a', text)
      const conflict = { code: 'conflict', outcome: 'none' }
      for (let i = 0; i < 20; i++)
        await expect(blobs.put('a', text, { ifAbsent: true })).rejects.toMatchObject(conflict)
      await expect(blobs.delete('a', { ifMatch: '00' })).rejects.toMatchObject(conflict)
    })

    test.each([
      [0, 'a closed connection'],
      [500, 'InternalError'],
      [503, 'ServiceUnavailable'],
      [400, 'RequestTimeout'],
      [409, 'OperationAborted'],
    ])('repeat a write after %i, %s', async (status, code) => {
      await using front = await HttpFront.start(server.port)
      const blobs = await blobsAt('repeated', front)
      answerWith(front, 'PUT', [status, failure(code)])
      await blobs.put(code, text, { ifAbsent: true })
      expect((await blobs.head(code))?.size).toBe(4)
    })

    test('repeat a completion that fails after its 200, and pass on a conflict that ends the upload', async () => {
      await using front = await HttpFront.start(server.port)
      const blobs = await blobsAt('completed', front)
      const upload = await blobs.beginUpload('a')
      const parts = [await blobs.putPart(upload, 1, text)]
      answerWith(front, 'POST', [409, failure('ConditionalRequestConflict')], [404, failure('NoSuchUpload')])
      await expect(blobs.completeUpload(upload, parts)).rejects.toMatchObject({
        code: 'overloaded',
        outcome: 'none',
      })
      answerWith(front, 'POST', [200, failure('InternalError')])
      expect((await blobs.completeUpload(upload, parts)).size).toBe(4)
    })

    test('list past an empty page, and never take a truncated list for the whole', async () => {
      await using front = await HttpFront.start(server.port)
      const blobs = await blobsAt('', front)
      const page = (xml: string) => [200, `<ListBucketResult>${xml}</ListBucketResult>`] as const
      const more = '<IsTruncated>true</IsTruncated>'
      const empty = page(`${more}<NextContinuationToken>1</NextContinuationToken>`)
      answerWith(front, 'GET', empty, page('<Contents><Key>a</Key><ETag>1</ETag></Contents>'))
      expect((await blobs.list()).blobs).toMatchObject([{ key: 'a' }])
      for (const pages of [[page(more)], [empty, empty]]) {
        answerWith(front, 'GET', ...pages)
        await expect(blobs.list()).rejects.toMatchObject({ code: 'incompatible-peer' })
      }
    })

    test('are examined by the doctor', async () => {
      onTestFinished(() => void vi.unstubAllEnvs())
      vi.stubEnv('AWS_PROFILE', undefined)
      vi.stubEnv('AWS_SESSION_TOKEN', undefined)
      vi.stubEnv('AWS_ACCESS_KEY_ID', s3Login.user)
      vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3Login.password)
      const findings = await examineServer(server.url('doctor'), world, () => expect.unreachable())
      expect(JSON.stringify(findings)).toMatch(/safe for files.*refuse ifMatch/)
    })
  })
} else describeUntested('MinIO', unavailable, 'blobs')
