/** The documented number, as a literal. `step` is the distance to the first size beyond it: 1 by default. */
type Bound = ({ readonly max: number } | { readonly min: number }) & {
  readonly step?: number
  /** Takes over about a second, so it runs only at the test level `long`. */
  readonly isCostly?: true
}

export interface Refusal {
  /** An error code, or the status of a protocol. */
  readonly code: string | number
  /** A part of the message, which tells this limit from others with the same code. */
  readonly words: string
  readonly outcome?: 'none'
}

export interface Limit<Given> {
  readonly name: string
  readonly bound: Bound
  /** With `cut`, nothing fails, and the call returns the size that was kept. */
  readonly beyond: Refusal | 'cut'
  readonly call: (given: Given, size: number) => unknown
}

/** Sets up what a call needs, and closes it afterwards. Each call gets a fresh one. */
export type Fixture<Given> = (use: (given: Given) => Promise<void>) => Promise<void>

export interface Row extends Omit<Limit<never>, 'call'> {
  /** Rejects only if the fixture fails, which must not count as a refusal. */
  attempt(size: number): Promise<{ readonly value?: unknown; readonly error?: unknown }>
}

export function limit<Given>(
  name: string,
  bound: Bound,
  beyond: Refusal | 'cut',
  call: Limit<Given>['call'],
): Limit<Given> {
  return { name, bound, beyond, call }
}

export function table<Given>(fixture: Fixture<Given>, limits: readonly Limit<Given>[]): Row[] {
  return limits.map(({ call, ...row }) => ({
    ...row,
    async attempt(size) {
      let result: Awaited<ReturnType<Row['attempt']>> = { error: new Error('the fixture made no call') }
      await fixture(async (given) => {
        try {
          result = { value: await call(given, size) }
        } catch (error) {
          result = { error }
        }
      })
      return result
    },
  }))
}

export const refused = (code: string | number, words: string): Refusal => ({ code, words })
export const invalid = (words: string) => refused('invalid-argument', words)
export const tooLarge = (words: string) => refused('too-large', words)
export const overloaded = (words: string) => refused('overloaded', words)

/** Turns a refusal that is no exception, such as a status, into one. */
export function fail(code: string | number, message: string): never {
  throw Object.assign(new Error(message), { code })
}

export const KiB = 1024
export const MiB = 1024 * KiB
export const dayMs = 86_400_000
export const text = (length: number): string => 'x'.repeat(length)
/** A text that has this many bytes as JSON. */
export const json = (length: number): string => text(length - 2)
export const bytes = (length: number): Uint8Array => new Uint8Array(length)
export const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)
export const names = (count: number): string[] => upTo(count).map((i) => `n${i}`)
export const record = <T>(count: number, value: T) =>
  Object.fromEntries(names(count).map((name) => [name, value]))
export const never = () => new Promise<never>(() => {})
export const atOnce = <T>(count: number, call: (i: number) => T) => Promise.all(upTo(count).map(call))

/** Makes `count` calls, `width` at a time. The last one runs alone, so it sees the effects of all others. */
export async function inTurn(count: number, call: (i: number) => unknown, width = 1): Promise<void> {
  for (let done = 0; done < count - 1; done += width)
    await atOnce(Math.min(width, count - 1 - done), (i) => call(done + i))
  await call(count)
}
