// A server whose machine has lost power never confirms that a connection has ended.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'vitest'
import { EtcdServers } from '../engines/servers/etcd-servers.ts'
import { NatsServers } from '../engines/servers/nats-servers.ts'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { RedisServer } from '../engines/servers/redis-server.ts'
import { packageFolder } from './support/package-folder.ts'

const program = `
  import { once } from 'node:events'
  import { open } from 'althing'
  const althing = await open(process.argv[1], { timeout: '10s', accept: ['durable'] })
  await Promise.all(['a', 'b', 'c'].map((key) => althing.store.put(key, key)))
  console.log('ready')
  await once(process.stdin.resume(), 'end')
  await althing.close()
`

/** Forwards to the server at `url` until `silence` is called. */
async function frontOf(url: string, context: TestContext) {
  const [address = '', port] = /127\.0\.0\.1:(\d+)/.exec(url) ?? []
  const sockets: Socket[] = []
  let isSilent = false
  const front = createServer({ allowHalfOpen: true }, (client) => {
    const server = connect(Number(port), '127.0.0.1')
    for (const each of [client, server]) sockets.push(each.on('error', () => {}))
    if (!isSilent) client.pipe(server).pipe(client)
  })
  await once(front.listen(0, '127.0.0.1'), 'listening')
  context.onTestFinished(() => {
    for (const each of sockets) each.destroy()
    front.close()
  })
  const silence = () => {
    isSilent = true
    for (const each of sockets) each.unpipe()
  }
  return { url: url.replace(address, `127.0.0.1:${(front.address() as AddressInfo).port}`), silence }
}

test.concurrent.for([
  { name: 'PostgreSQL', start: () => PostgresServer.start() },
  { name: 'Redis', start: () => RedisServer.start({}) },
  { name: 'etcd', start: () => EtcdServers.start({ members: 1 }) },
  { name: 'NATS', start: () => NatsServers.start({ members: 1 }) },
])('a program exits after close() although $name has gone silent', async ({ name, start }, context) => {
  const server = await start()
  context.onTestFinished(() => server.stop())
  const { url, silence } = await frontOf(
    'url' in server ? server.url : `${name.toLowerCase()}://${server.addresses[0]}`,
    context,
  )
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program, url], {
    cwd: packageFolder,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  context.onTestFinished(() => void child.kill('SIGKILL'))
  child.stdout.once('data', () => {
    silence()
    child.stdin.end()
  })
  context.expect(await once(child, 'exit')).toEqual([0, null])
})
