import { createKeyHash, HashRing } from 'althing/traffic'
import {
  atMost,
  type Comparison,
  count,
  type Headline,
  percent,
  rowsOf,
  withoutOptions,
} from '../headline.ts'

const members = 100
const keys = 1_000_000
const fewPoints = 150

/** The owner of each key, among so many members. */
type Placement = (size: number) => (key: string) => string | undefined

interface Spread {
  /** As a multiple of the mean. */
  readonly largestShare: number
  readonly movedShare: number
}

export const ringHeadline: Headline = {
  title: { en: 'Hash ring', zh: '哈希环' },
  minutes: 0.2,
  prepare: withoutOptions(measureRing),
}

async function measureRing(): Promise<Comparison> {
  const hash = await createKeyHash()
  const onRing =
    (options: { readonly virtualNodes?: number }): Placement =>
    (size) => {
      const ring = new HashRing(hash, options)
      for (let i = 0; i < size; i++) ring.add(`member-${i}`)
      return (key) => ring.owner(key)
    }
  const modulo: Placement = (size) => (key) => String(hash(key) % size)
  const ours = spreadOf(onRing({}))
  const row = rowsOf([spreadOf(modulo), spreadOf(onRing({ virtualNodes: fewPoints }))], ours)
  const times = (factor: number): string => `${factor.toFixed(2)} ×`
  return {
    summary: `${count(keys)} keys on ${members} members`,
    rivals: ['modulo', `${fewPoints} virtual nodes`],
    rows: [
      row(
        'keys moved when a member joins',
        (each) => percent(each.movedShare),
        atMost(ours.movedShare, 1.1 / (members + 1), percent),
      ),
      row('peak-to-mean load', (each) => times(each.largestShare), atMost(ours.largestShare, 1.1, times)),
    ],
    method: [
      `The same keys are placed by their hash modulo the number of members, on a ring with ${fewPoints} virtual nodes per member, and on Althing's ring with its defaults. Then one more member joins. The figures do not depend on the machine.`,
      "Both goals allow a tenth more than a member's fair share.",
    ],
  }
}

function spreadOf(placement: Placement): Spread {
  const [before, after] = [placement(members), placement(members + 1)]
  const owned = new Map<string | undefined, number>()
  let moved = 0
  for (let i = 0; i < keys; i++) {
    const key = `key-${i}`
    const owner = before(key)
    owned.set(owner, (owned.get(owner) ?? 0) + 1)
    if (owner !== after(key)) moved += 1
  }
  return { largestShare: (Math.max(...owned.values()) * members) / keys, movedShare: moved / keys }
}
