import type { CallOptions } from '../../../core/contracts/store.ts'
import { createLiveParts, type LiveParts } from './live-parts.ts'
import { LiveStream } from './live-stream.ts'

/** Erases a live stream by name, for a workflow that has no handle of it. */
export function eraseStream(
  { store, world }: Pick<LiveParts, 'store' | 'world'>,
  name: string,
  options: CallOptions,
): Promise<void> {
  return new LiveStream(createLiveParts(store, world, new AbortController().signal), name, {}).erase(options)
}
