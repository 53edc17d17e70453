import type { Command } from 'commander'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { ownPlace, type Place, refuseParentFolder } from './own-place.ts'
import { keysForm, keysFrom, protocolForm } from './protocol-arguments.ts'
import { nodeForm, runNodeServer } from './run-node.ts'

const placeForm = {
  '--id <number>': "this node's member id; alternatively, use --advertise",
  '--advertise <address>':
    'identify this node by its address in --members instead of --id; an existing data folder keeps its id and cluster',
  '--join-file <file>':
    'with --advertise: file with a join token from `member add` or `member replace`, used if the data folder is empty',
  '--members <list>':
    'members of a new cluster: 1=127.0.0.1:7401,2=127.0.0.1:7402,3=127.0.0.1:7403 (ignored once the folder has data)',
  '--listen <address>': 'address to listen on (default: the one in --members)',
  '--cluster <name>': ['name of the cluster, the same on every node', 'althing'],
  ...protocolForm,
} as const

/** `althing node` runs one member of a cluster, until SIGTERM or SIGINT. */
export function registerNodeCommand(program: Command): void {
  addCommand(program, 'node', {
    about: 'run one node of a cluster',
    isLocal: true,
    takes: { ...placeForm, ...keysForm, ...nodeForm },
    run: async (options) =>
      await runNodeServer(options, {
        ...(await placeFrom(options)),
        listen: options.listen,
        keys: keysFrom(options),
      }),
  })
}

export async function placeFrom(given: Typed<typeof placeForm> & { readonly data: string }): Promise<Place> {
  const { id, advertise, joinFile, cluster, protocol, data } = given
  const members = given.members === undefined ? [] : parseMembers(given.members)
  if (advertise !== undefined) {
    if (id !== undefined) throw invalidArgument('--id', id, 'left out if you give --advertise')
    return await ownPlace({ advertise, joinFile, cluster, protocol, data, members })
  }
  if (id === undefined) throw invalidArgument('--id', id, "this node's number, unless you give --advertise")
  if (joinFile !== undefined)
    throw invalidArgument('--join-file', joinFile, 'given with --advertise, not --id')
  const number = wholeNumber('--id', id)
  await refuseParentFolder(data, number)
  return { id: number, clusterId: cluster, members, protocol }
}

/** Parses `1=host:port,2=host:port`. */
export function parseMembers(text: string): Member[] {
  return text.split(',').map((part) => {
    const sign = part.indexOf('=')
    if (sign < 0) throw invalidArgument('--members', part, 'of the form ID=HOST:PORT')
    return { id: wholeNumber('--members', part.slice(0, sign)), address: part.slice(sign + 1).trim() }
  })
}
