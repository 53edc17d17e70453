// Recognises the queues, topics and keys in which blocks keep their state. Users may read these, but not change them.
import { refusal } from './errors.ts'

/** Every key of a block starts with this. */
export const ownKeyPrefix = '/althing/'

export type NameKind = 'queue' | 'topic' | 'key'

/** The block that keeps its state under a name. */
export interface NameOwner {
  readonly block: 'endings' | 'workflows' | 'caches' | 'streams' | 'store'
  /** For people, such as "the workflow 'order'". */
  readonly owner: string
  /** What the user should do instead of changing it. */
  readonly advice: string
}

type Rule = readonly [pattern: RegExp, describe: (name: string) => NameOwner]

/** The first match decides. Its first group names the owner. */
const rules: Record<NameKind, readonly Rule[]> = {
  queue: [
    [
      /^.+\/endings\/(.+)$/s,
      (name) => ({
        block: 'endings',
        owner: `the onEnd hook '${name}'`,
        advice: 'let the hook handle its endings, or retire it and remove its queue with force',
      }),
    ],
    [
      /^transactions\/([^/]+)/,
      (name) => ({
        block: 'workflows',
        owner: `the workflow '${name}'`,
        advice: 'cancel or terminate its runs',
      }),
    ],
    [
      /^caches\/(.+)$/s,
      (name) => ({
        block: 'caches',
        owner: `the cache '${name}'`,
        advice: 'let it save its pending writes, or retire it and remove its queue with force',
      }),
    ],
  ],
  topic: [
    [
      /^stream\.(.+)\.[\da-f]{12}\..+\.\d+$/s,
      (name) => ({ block: 'streams', owner: `the stream job '${name}'`, advice: 'remove the job' }),
    ],
  ],
  key: [
    [
      new RegExp(`^(${ownKeyPrefix})`),
      () => ({ block: 'store', owner: 'Althing', advice: `keep your own keys outside ${ownKeyPrefix}` }),
    ],
  ],
}

/** Returns `undefined` for a name that is the user's. */
export function ownerOf(kind: NameKind, name: string): NameOwner | undefined {
  for (const [pattern, describe] of rules[kind]) {
    const found = pattern.exec(name)
    if (found !== null) return describe(found[1] ?? name)
  }
  return undefined
}

/** Throws `invalid-argument` if the name is one of Althing's own. `action` is a verb, such as `'purge'`. */
export function refuseOwn(kind: NameKind, name: string, action: string): void {
  const found = ownerOf(kind, name)
  if (found === undefined) return
  const message = `cannot ${action} the ${kind} '${name}': ${found.owner} keeps its state there. Instead, ${found.advice}`
  throw refusal('invalid-argument', message, { field: kind, block: found.block })
}
