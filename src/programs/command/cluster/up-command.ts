// `althing up` runs a cluster of node processes on this machine, until Ctrl-C.
import type { Command } from 'commander'
import { counted } from '../../../core/base/counted.ts'
import { describeProtocol } from '../../../server/diagnosis/member-answer.ts'
import { LocalCluster, startStallMs } from '../../node/local-cluster.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { withProgress } from '../../../cli/progress.ts'
import { untilStopped } from '../../../cli/until-stopped.ts'
import { endpointLines, endpointPortsFrom, localEndpointsForm } from './local-endpoints.ts'
import { protocolForm } from './protocol-arguments.ts'
import { delaysAbout } from './run-node.ts'

/** Other commands search this folder for a running cluster. */
const defaultData = './data/up'

const takes = {
  '--nodes <number>': [
    'number of nodes; if omitted, pbft uses 4, and an existing cluster keeps its size',
    '3',
  ],
  ...protocolForm,
  '--data <folder>': ['data folder, which is kept between runs', defaultData],
  '--regions <list>': 'regions to assign to the nodes round-robin, such as eu,us,asia',
  '--zones <list>': 'zones to assign round-robin within each region, such as a,b',
  '--delays <list>': delaysAbout,
  ...localEndpointsForm,
  '--json': 'print one JSON object when ready',
} as const

type UpOptions = Omit<Typed<typeof takes>, 'nodes'> & { readonly nodes: string | undefined }

export function registerUpCommand(program: Command): void {
  const about = 'run a cluster of several nodes on this machine'
  const run = (options: Typed<typeof takes>): Promise<void> =>
    up({ ...options, nodes: command.getOptionValueSource('nodes') === 'default' ? undefined : options.nodes })
  const command = addCommand(program, 'up', { about, isLocal: true, takes, run })
}

async function up(options: UpOptions): Promise<void> {
  const stopped = untilStopped()
  const world = quietWorld(options.data)
  const cluster = await LocalCluster.start({
    world,
    nodes: wholeNumber('--nodes', options.nodes),
    protocol: options.protocol,
    dataFolder: options.data,
    regions: options.regions?.split(','),
    zones: options.zones?.split(','),
    delays: options.delays,
    endpoints: endpointPortsFrom(options),
  })
  try {
    await Promise.race([startUp(cluster, options), stopped])
    await stopped
  } finally {
    await withProgress('Stopping', options.json !== true, () => cluster.stop())
  }
}

async function startUp(cluster: LocalCluster, options: UpOptions): Promise<void> {
  await withProgress(`Starting ${counted(cluster.places.length, 'node')}`, options.json !== true, (show) =>
    cluster.ready(startStallMs, show),
  )
  const { url, consoleUrl, places, protocol } = cluster
  if (options.json === true) {
    process.stdout.write(`${JSON.stringify({ url, console: consoleUrl, protocol, nodes: places })}\n`)
    return
  }
  const target = options.data === defaultData ? '' : ` --url ${url}`
  process.stdout.write(
    [
      `Cluster   ${url}`,
      `Protocol  ${describeProtocol(protocol, places.length)}`,
      `Console   ${consoleUrl}`,
      `Logs      ${options.data}/logs`,
      `Try       npx althing put hello world${target}`,
      ...endpointLines(places),
      `Press Ctrl-C to stop. The data stays in ${options.data}.`,
      '',
    ].join('\n'),
  )
}
