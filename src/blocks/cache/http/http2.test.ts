import { once } from 'node:events'
import { connect, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { createNodeWorld } from '../../../world/node-world.ts'
import { createHttpCache } from './http-cache.ts'

test('over HTTP/2, the middleware caches by authority, and not if Host names another', async () => {
  const { middleware } = createHttpCache({ world: createNodeWorld({ dataFolder: '.' }) })
  let calls = 0
  const server = createServer((request, response) =>
    middleware(request as never, response as never, () => {
      response.setHeader('cache-control', 'max-age=60')
      response.end(`${request.authority} ${++calls}`)
    }),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  onTestFinished(() => client.close(() => server.close()))
  const answers: string[] = []
  for (const [authority, host] of [['a'], ['a'], ['c', 'b'], ['b'], ['b', 'b']])
    answers.push(await text(client.request({ ':path': '/', ':authority': authority, ...(host && { host }) })))
  expect(answers).toEqual(['a 1', 'a 1', 'c 2', 'b 3', 'b 3'])
})
