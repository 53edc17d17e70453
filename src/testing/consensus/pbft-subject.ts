import type { Keyring } from '../../protocols/keyring.ts'
import { createKeyring, publicKeyOf, secretBytes } from '../../protocols/member-keys.ts'
import { kinds } from '../../protocols/pbft/messages.ts'
import { Pbft } from '../../protocols/pbft/pbft.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { PbftInvariants } from './pbft-invariants.ts'
import { cheapKeyring } from './pbft-keys.ts'
import { Liar } from './pbft-liar.ts'
import { type LieName, lies } from './pbft-lies.ts'
import { Plot } from './pbft-plot.ts'
import type { RunSetting, Subject } from './subject.ts'

/** The share of runs that pay for real signatures. */
const realKeysShare = 0.01

/** PBFT in the consensus simulator. Each run draws the lies that its Byzantine members tell. */
export const pbftSubject: Subject = {
  sizes: [4, 4, 4, 4, 4, 5, 7],
  setUp(setting) {
    const { random, liars, reached } = setting
    const keyringOf = drawKeyrings(setting)
    const checkpointInterval = random.pick([2, 8, 4_096])
    const plot = new Plot(setting, keyringOf)
    const share = random.pick([0.15, 0.3])
    const names = (Object.keys(lies) as LieName[]).filter(
      () => liars.length > 0 && !plot.canSplit && random.chance(share),
    )
    for (const name of names) reached(name)
    if (liars.length > 0 && plot.hasTwins) reached('twins')
    const invariants = new PbftInvariants(setting, checkpointInterval)
    return {
      make(options, ...start) {
        const { id } = options
        const make = (): Pbft =>
          new Pbft({ ...options, keyring: keyringOf(id), checkpointInterval }, ...start)
        return liars.includes(id) ? new Liar(id, plot, names, make) : make()
      },
      check: (step) => invariants.check(step),
    }
  },
  kindOf: (message) =>
    message.type === 'protocol' ? (kinds[message.data[0] ?? -1] ?? 'garbage') : message.type,
  requestOf: (command) => command,
}

function drawKeyrings({ random, founders, reached }: RunSetting): (id: NodeId) => Keyring {
  if (!random.chance(realKeysShare)) return (id) => cheapKeyring(id, founders)
  reached('realKeys')
  const secrets = new Map(founders.map((id) => [id, random.bytes(secretBytes)]))
  const publicKeys = Object.fromEntries([...secrets].map(([id, secret]) => [id, publicKeyOf(secret)]))
  const keyrings = new Map([...secrets].map(([id, secret]) => [id, createKeyring(id, secret, publicKeys)]))
  return (id) => keyrings.get(id) as Keyring
}
