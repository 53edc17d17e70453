import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Connection } from '../core/contracts/world.ts'
import { InProcessLine } from './in-process-connection.ts'

function connected(line = new InProcessLine('127.0.0.1:1')) {
  const heard: string[] = []
  const listen = (name: string, end: Connection): Connection => {
    end.handle({
      frame: (frame) => heard.push(`${name} got ${frame[0]}`),
      closed: () => heard.push(`${name} closed`),
      drained: () => heard.push(`${name} drained`),
    })
    return end
  }
  let server!: Connection
  const client = listen(
    'client',
    line.connect((end) => (server = listen('server', end))),
  )
  return { client, server, heard }
}

test('frames arrive in order and never during the send; those before a close still arrive', async () => {
  const { client, heard } = connected()
  client.send(Uint8Array.of(1))
  client.send(Uint8Array.of(2))
  client.close()
  client.send(Uint8Array.of(3))
  client.close()
  await Promise.resolve()
  expect(heard).toEqual([])
  await turn()
  expect(heard).toEqual(['server got 1', 'server got 2', 'client closed', 'server closed'])
})

test('a sender that has queued much is told when it has left', async () => {
  const { server, heard } = connected()
  server.send(new Uint8Array(100_000))
  expect(server.queuedBytes).toBe(100_000)
  await turn()
  expect([server.queuedBytes, heard]).toEqual([0, ['client got 0', 'server drained']])
})

test('the server does not run in the context of the caller', async () => {
  const storage = new AsyncLocalStorage<string>()
  const { client, server } = connected()
  const seen = new Promise((resolve) =>
    server.handle({ frame: () => resolve(storage.getStore()), closed() {} }),
  )
  storage.run('a request', () => client.send(Uint8Array.of(1)))
  expect(await seen).toBeUndefined()
})
