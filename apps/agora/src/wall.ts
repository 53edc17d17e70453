import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as wait } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { getRequestListener } from '@hono/node-server'
import { z } from 'zod'
import { parseForm } from './app/api/forms.ts'
import { ClusterWatch } from './wall/cluster-watch.ts'
import { createWallApi, loopbackHost } from './wall/wall-api.ts'

const usage = `Agora's wall: shows the load and the cluster that carries it. \`althing demo\` starts it.

  --listen HOST:PORT   on this machine only; default 127.0.0.1:7490, or a free port if that is taken
  --nodes HOST:PORT,…  the HTTP addresses of the nodes
  --console HOST:PORT  without nodes: the console, which finds the workers
  --control HOST:PORT  the supervisor, which lists the processes and makes the faults
  --service NAME       the workers' name in discovery; default agora
  --agents N           how many agents there are

ALTHING_CONSOLE_TOKEN holds the token of the nodes' consoles, or of --console.
`

const address = z.string().regex(/^[^:\s/]+:\d{1,5}$/, 'not HOST:PORT')
const optionsForm = z.object({
  listen: address
    .regex(loopbackHost, 'only 127.0.0.1 or localhost, because the wall can kill processes')
    .optional(),
  nodes: z
    .string()
    .transform((list) => list.split(',').filter((each) => each !== ''))
    .pipe(z.array(address)),
  console: address.optional(),
  control: address.optional(),
  service: z.string().min(1),
  agents: z.coerce.number().int().nonnegative().optional(),
})

function readOptions(): z.output<typeof optionsForm> {
  const { values } = parseArgs({
    options: {
      listen: { type: 'string' },
      nodes: { type: 'string', default: '' },
      console: { type: 'string' },
      control: { type: 'string' },
      service: { type: 'string', default: 'agora' },
      agents: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  })
  if (!values.help) return parseForm(optionsForm, values)
  process.stdout.write(usage)
  process.exit(0)
}

async function start(): Promise<ClusterWatch> {
  const { listen, agents, control, ...watched } = readOptions()
  const cluster = new ClusterWatch({ ...watched, control, token: process.env['ALTHING_CONSOLE_TOKEN'] })
  const listener = getRequestListener(createWallApi({ cluster, agents }).fetch)
  const server = createServer({ keepAliveTimeout: 65_000 }, (request, reply) => void listener(request, reply))
  const [host, port] = (listen ?? '127.0.0.1:7490').split(':')
  await once(server.listen(Number(port), host), 'listening').catch((error: unknown) => {
    if (listen !== undefined) throw error
    return once(server.listen(0, host), 'listening')
  })
  const url = `http://${host}:${(server.address() as AddressInfo).port}`
  process.stdout.write(`${JSON.stringify({ event: 'ready', url })}\n`)
  return cluster
}

const cluster = await start().catch((error: Error) => {
  process.stderr.write(`${error.message}\n\n${usage}`)
  process.exit(2)
})
for (;;) await Promise.all([cluster.look(), wait(1_000)])
