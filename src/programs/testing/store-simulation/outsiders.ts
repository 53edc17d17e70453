import { bytesFromText } from '../../../core/base/bytes.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import { atNode, type ClientContext, type ClientProgram } from './client-process.ts'
import { keyRange } from './key-client.ts'
import { openClusterStore } from '../../../blocks/open-stores.ts'
import { think } from '../../../testing/store-simulation/client-calls.ts'

/** The clients' credentials, once access control is on. */
export interface Tokens {
  root?: string
  /** May read the keys of the key clients, and nothing else. */
  reader?: string
}

const callTimeoutMs = 5_000
const setUpLimitMs = 60_000

/** Turns access control on, and creates a read-only user. Call it before any fault: a lost root token stays lost. */
export async function enableAccess(
  simulation: Simulation,
  endpoints: readonly string[],
  tokens: Tokens,
): Promise<void> {
  simulation.process('security', async (world) => {
    const call = async (name: string, argument: Plain): Promise<Readonly<Record<string, string>>> => {
      for (;;) {
        const answer = await callOnce(world, endpoints, tokens, name, argument)
        if (answer !== undefined) return answer
        await pause(world, 100)
      }
    }
    const { token: root = '' } = await call('access.enable', null)
    tokens.root = root
    // The nodes reopen their earlier connections to each other.
    await pause(world, 2_000)
    await call('access.role.add', { name: 'reader' })
    const grant = { ...keyRange, rights: ['read'] }
    await call('access.role.grant', { name: 'reader', grant })
    await call('access.user.add', { name: 'reader', roles: ['reader'] })
    tokens.reader = (await call('access.token.create', { user: 'reader' }))['token'] ?? ''
  })
  await simulation.runUntil(() => tokens.reader !== undefined, { limitMs: setUpLimitMs })
}

/** Resolves with `undefined` if there is no leader yet. */
async function callOnce(
  world: World,
  [endpoint = '']: readonly string[],
  { root }: Tokens,
  name: string,
  argument: Plain,
): Promise<Readonly<Record<string, string>> | undefined> {
  try {
    const credentials = root === undefined ? undefined : { token: root }
    const answer = await atNode({ world, credentials }, endpoint, callTimeoutMs, (client) =>
      client.operate(name, argument),
    )
    return answer as Readonly<Record<string, string>>
  } catch (error) {
    const { code, outcome } = asAlthingError(error)
    if ((code === 'unavailable' || code === 'unauthenticated') && outcome !== 'unknown') return undefined
    throw error
  }
}

/** A client that keeps making forbidden calls. Every node must refuse them, however far behind its replica is. */
export const runOutsider: ClientProgram = async (context) => {
  const { world, random, endpoints, configuration, tokens, counts } = context
  while (!context.isStopping()) {
    const isReader = random.chance(0.5)
    const credentials = isReader && tokens?.reader !== undefined ? { token: tokens.reader } : undefined
    const store = openClusterStore(world, {
      endpoints: random.shuffle(endpoints),
      timeoutMs: configuration.callTimeoutMs,
      credentials,
    })
    const key = `${keyRange.key}1`
    const value = bytesFromText('an outsider was here')
    const write = (): Promise<unknown> => store.txn({ then: [{ op: 'put', key, value }] })
    const read = (range: KeyRange) => () => store.range(range)
    // A stranger may do nothing. The reader may neither write, nor read outside its range.
    const tries =
      credentials === undefined
        ? [read({ key }), write]
        : [write, read({ key: 'm1' }), read({ key: '', end: null })]
    const isRefused = await mustFail(context, random.pick(tries), isReader)
    if (isRefused && isReader) counts.refusedReaders++
    else if (isRefused) counts.refusedStrangers++
    await store.close()
    await think(context, 500)
  }
}

async function mustFail(
  { name, observations }: ClientContext,
  call: () => Promise<unknown>,
  isReader: boolean,
): Promise<boolean> {
  try {
    await call()
  } catch (error) {
    const { code } = asAlthingError(error)
    return code === (isReader ? 'permission-denied' : 'unauthenticated')
  }
  observations.violated(
    'access-is-refused',
    `${name} was given access without permission (${isReader ? 'reader' : 'stranger'})`,
  )
  return false
}
