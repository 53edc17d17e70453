import Fastify from 'fastify'
import { expect, onTestFinished, test } from 'vitest'
import { openBlobs } from '../../src/blocks/althing.ts'
import { open } from '../../src/index.ts'

const bytes = Buffer.alloc(3_000_000, 'certificate')

test.each(['/file', '/blob'])('Fastify sends the body of a %s', async (url) => {
  await using althing = await open('memory:')
  const [app, blobs] = [Fastify(), await openBlobs('memory:')]
  onTestFinished(() => app.close().then(() => blobs.close()))
  await Promise.all([althing.files.write('/a', bytes), blobs.put('a', bytes)])
  app.get('/file', async (_, reply) =>
    reply.type('application/pdf').send((await althing.files.stream('/a')).body),
  )
  app.get('/blob', async () => (await blobs.get('a')).body)
  expect((await app.inject({ url })).rawPayload.equals(bytes)).toBe(true)
  expect((await app.inject({ url, method: 'HEAD' })).statusCode).toBe(200)
})
