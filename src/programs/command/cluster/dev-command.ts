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

/** Where the other commands look for it by themselves. */
const defaultData = './data/dev'

const takes = {
  '--port <number>': 'port for clients (default: 7400, or a free one)',
  '--http-port <number>': 'port of the HTTP API and the console (default: 7500, or a free one)',
  ...localEndpointsForm,
  '--data <folder>': ['data folder, which is kept between runs', defaultData],
  '--json': 'print one JSON object when ready',
} as const

/** `althing dev`: one node in one process, with the console; ready at once. */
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
      doors: endpoints,
      world,
      onRecovery: (progress) => {
        if (options.json !== true) process.stderr.write(`Recovering: ${progress}\n`)
      },
    }),
  )
  await replayed(world, server)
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

/** A folder with other members needs their quorum, which this command does not wait for. */
async function replayed(world: World, { node }: NodeServer): Promise<void> {
  while (!node.isClosing && node.members.length === 1 && !hasRecovered(node.status())) await pause(world, 10)
}

/** The port asked for, or the usual one when it is free, or any. */
async function portFor(field: string, asked: string | undefined, usual: number): Promise<number> {
  if (asked !== undefined) return wholeNumber(field, asked)
  return (await freePorts(1, usual))[0] as number
}
