import type { WorkflowRun } from './workflow-run.ts'

const maxBytes = 64 * 1024 * 1024
/** Estimates of the objects behind a run, and behind each of its steps and signals. */
const overhead = { run: 16 * 1024, item: 512 }

/**
 * Keeps waiting runs in memory between their tasks. When full, it drops the longest idle ones, but never the newest.
 */
export class RunCache {
  readonly #entries = new Map<string, { readonly run: WorkflowRun; readonly bytes: number }>()
  #bytes = 0

  keep(run: WorkflowRun): void {
    const { path, inbox } = run.journal
    // Each value is there twice: as it is stored, and parsed.
    let bytes = overhead.run + overhead.item * run.length + 2 * run.journal.run.bytes
    for (const [, { value = '', start }] of inbox) bytes += value.length + (start?.input.length ?? 0)
    this.take(path)
    this.#bytes += bytes
    for (const oldest of this.#entries.keys()) {
      if (this.#bytes <= maxBytes) break
      this.take(oldest)
    }
    this.#entries.set(path, { run, bytes })
  }

  take(path: string): WorkflowRun | undefined {
    const entry = this.#entries.get(path)
    this.#entries.delete(path)
    this.#bytes -= entry?.bytes ?? 0
    return entry?.run
  }

  clear(): void {
    for (const path of this.#entries.keys()) this.take(path)
  }
}
