// Clients that people have, each a process of its own, before a gateway. One that is not installed is left out, by name.
import { execFile, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type Althing, open } from 'althing'
import { createGateway, type Gateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { WebSocketServer } from 'ws'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const run = promisify(execFile)
const bytes = Buffer.alloc(20_000_000, 'what a client sends ')
const digest = createHash('sha256').update(bytes).digest('hex')
const javaFile = fileURLToPath(new URL('fixtures/GatewayClient.java', import.meta.url))
const python = `
import sys, urllib.request
url = 'http://' + sys.argv[1] + '/plain'
print(urllib.request.urlopen(url).read().decode())
print(urllib.request.urlopen(url, data=open(sys.argv[2], 'rb').read()).read().decode())`

let althing: Althing
let gateway: Gateway
let service: Server
let file: string

beforeAll(async () => {
  file = join(scratchFolder('clients'), 'upload')
  writeFileSync(file, bytes)
  service = createServer((request, response) => {
    const hash = createHash('sha256')
    request.on('data', (chunk: Buffer) => hash.update(chunk))
    request.on('end', () => response.end(request.method === 'GET' ? 'plain' : hash.digest('hex')))
  })
  new WebSocketServer({ server: service }).on('connection', (socket) => {
    socket.on('message', (data, isBinary) => socket.send(data as Buffer, { binary: isBinary }))
  })
  service.listen(0, '127.0.0.1')
  await once(service, 'listening')
  althing = await open('memory:')
  const { port } = service.address() as AddressInfo
  await althing.discovery.register({ service: 'shop', address: `127.0.0.1:${port}` })
  gateway = await createGateway(
    { world: althing.world, http: new NodeHttpProxyHost(), directory: althing.discovery },
    { service: 'shop', listen: '127.0.0.1:0', limits: { maxRequestBodyBytes: bytes.length } },
  )
})

afterAll(async () => {
  await gateway?.close()
  await althing?.close()
  service?.closeAllConnections()
  service?.close()
  removeScratchFolders()
})

type Call = readonly [command: string, ...args: string[]]

/** What each is asked to do, and what it prints. `URL`, `ADDRESS` and `FILE` are filled in. */
const clients: readonly {
  readonly name: string
  readonly calls: readonly Call[]
  readonly prints: string
}[] = [
  {
    name: 'curl --http2',
    calls: [
      ['curl', '-sS', '--http2', 'URL'],
      ['curl', '-sS', '--http2', '-T', 'FILE', 'URL'],
      ['curl', '-sS', '--http2', '-H', 'Transfer-Encoding: chunked', '--data-binary', '@FILE', 'URL'],
    ],
    prints: `plain${digest}${digest}`,
  },
  {
    name: 'wget',
    calls: [
      ['wget', '-qO-', 'URL'],
      ['wget', '-qO-', '--post-file=FILE', 'URL'],
    ],
    prints: `plain${digest}`,
  },
  {
    name: 'python3',
    calls: [['python3', '-c', python, 'ADDRESS', 'FILE']],
    prints: `plain\n${digest}\n`,
  },
  {
    name: 'java',
    calls: [['java', javaFile, 'ADDRESS', 'FILE']],
    prints: `plain\n${digest}\nover a WebSocket\n`,
  },
]

for (const { name, calls, prints } of clients) {
  const isInstalled = spawnSync(calls[0]?.[0] ?? '', ['--version']).error === undefined
  // Java takes seconds to compile its client.
  test(`${name} is served`, { tags: name === 'java' ? ['long'] : [] }, async ({ skip }) => {
    if (!isInstalled) skip(`${name} is not installed`)
    let printed = ''
    for (const [command, ...args] of calls) {
      const filled = args.map((arg) =>
        arg
          .replace('URL', `http://${gateway.address}/plain`)
          .replace('ADDRESS', gateway.address)
          .replace('FILE', file),
      )
      const env = { ...process.env, http_proxy: '', HTTP_PROXY: '', no_proxy: '127.0.0.1' }
      printed += (await run(command, filled, { env })).stdout
    }
    expect(printed).toBe(prints)
    expect(gateway.metrics().failures).toMatchObject({ reset: 0, malformed: 0, timeout: 0 })
  })
}
