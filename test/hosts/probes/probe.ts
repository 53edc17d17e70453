import type { Althing } from 'althing'

/** What a probe knows about its application. The same probe runs on the peer. */
export interface Site {
  readonly althing: Althing
  readonly self: string
  readonly peer: string
  /** Reports that work begun in this round has crossed the network. */
  readonly passed: (round: unknown) => void
}

/** Sets a block up, and returns one attempt to use it. Attempts repeat, also during faults. */
export type Probe = (site: Site) => Promise<(round: number) => Promise<unknown>>

/** A stream that ends or fails crashes the application, and so fails the test. */
export function follow<T>(stream: AsyncIterable<T>, each: (item: T) => void): void {
  const read = async (): Promise<never> => {
    for await (const item of stream) each(item)
    throw new Error('a stream ended')
  }
  void read()
}

export async function fetchText(url: string, init?: RequestInit): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(5_000), ...init })
  const text = await response.text()
  if (!response.ok) throw new Error(`${url} answered ${response.status}: ${text}`)
  return text
}
