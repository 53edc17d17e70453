// `althing dev` runs one node and the console in this process, for development.
import type { Command } from 'commander'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { NodeServer } from '../../node/node-server.ts'
import { hasRecovered } from '../../node/recovery.ts'
import { freePorts } from '../../../server/free-ports.ts'
import { localEndpoints } from '../../../interop/endpoints/endpoint-ports.ts'
import { storeDirectory } from '../../../engines/open/data-folder.ts'
import { newClusterId } from '../../backup/restore-backup.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { readIdentity } from '../../../cluster/wal/identity.ts'
import { namingOptions } from '../../../cli/address-options.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { endpointLines, endpointPortsFrom, localEndpointsForm } from './local-endpoints.ts'
import { startNotedNode } from './noted-node.ts'
import { untilStopped } from '../../../cli/until-stopped.ts'

/** Other commands search this folder for a running store. */
const defaultData = './data/dev'

const takes = {
  '--port <number>': 'port for clients (default: 7400, or a free one)',
  '--http-port <number>': 'port of the HTTP API and the console (default: 7500, or a free one)',
  ...localEndpointsForm,
  '--data <folder>': ['data folder, which is kept between runs', defaultData],
  '--json': 'print one JSON object when ready',
} as const

export function registerDevCommand(program: Command): void {
  const about = 'run one node with the console, for development'
  addCommand(program, 'dev', { about, isLocal: true, takes, run: dev })
}

async function dev(options: Typed<typeof takes>): Promise<void> {
  const address = `127.0.0.1:${await portFor('--port', options.port, 7400)}`
  const http = `127.0.0.1:${await portFor('--http-port', options.httpPort, 7500)}`
  const [endpoints = {}] = await localEndpoints(endpointPortsFrom(options), [{ address, http }])
  const world = quietWorld(options.data)
  const identity = await readIdentity(world.disk, storeDirectory)
  const flags = {
    '--port': address,
    '--http-port': http,
    '--etcd': endpoints.etcd,
    '--zookeeper': endpoints.zookeeper,
  }
  const { server, consoleUrl } = await namingOptions(flags, () =>
    startNotedNode({
      id: 1,
      members: [{ id: 1, address }],
      clusterId: identity?.clusterId ?? newClusterId('dev', world.random),
      dataFolder: options.data,
      http,
      endpoints,
      world,
      onRecovery: (progress) => {
        if (options.json !== true) process.stderr.write(`Recovering: ${progress}\n`)
      },
    }),
  )
  await waitForReplay(world, server)
  const url = `althing://${address}`
  if (options.json === true)
    process.stdout.write(`${JSON.stringify({ url, console: consoleUrl, ...endpoints })}\n`)
  else {
    const target = options.data === defaultData ? '' : ` --url ${url}`
    process.stdout.write(
      [
        `Store     ${url}`,
        `Console   ${consoleUrl}`,
        `Try       npx althing put hello world${target}`,
        ...endpointLines([endpoints]),
        `Press Ctrl-C to stop. The data stays in ${options.data}.`,
        '',
      ].join('\n'),
    )
  }
  const failure = await untilStopped(server.node.closed)
  await server.close()
  if (failure instanceof Error) throw failure
}

/** Waits until a single node has replayed its log. With other members it would need a quorum, so it does not wait. */
async function waitForReplay(world: World, { node }: NodeServer): Promise<void> {
  while (!node.isClosing && node.members.length === 1 && !hasRecovered(node.status())) await pause(world, 10)
}

/** Returns the requested port. Without one, it returns the default port if that is free, or else any free port. */
async function portFor(field: string, requested: string | undefined, defaultPort: number): Promise<number> {
  if (requested !== undefined) return wholeNumber(field, requested)
  return (await freePorts(1, defaultPort))[0] as number
}
