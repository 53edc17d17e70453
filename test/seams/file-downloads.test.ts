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

test.each([
  ['0.5', undefined, 'written'],
  ['0.5', false, 'not-found'],
  ['0.4', undefined, 'not-found'],
] as const)(
  'with %s and parents: %s, a file in a new directory is %s',
  async (compatibility, parents, end) => {
    await using althing = await open('memory:', { compatibility })
    const { files } = althing
    const writes = await Promise.allSettled([
      files.write('/a/b/c', 'x', { parents }),
      files.append('/d/e', 'x', { parents }),
      files.openWriter('/f/g', { parents }),
    ])
    expect(writes.map((each) => ('reason' in each ? each.reason.code : 'written'))).toEqual([end, end, end])
  },
)
