import { assert } from '../../core/base/assert.ts'
import { decodeConfiguration, isVoterOf } from './configuration.ts'
import type { Configuration, Entry, NodeId, RestoredState } from './types.ts'

interface Version {
  /** The index of the entry or snapshot that holds it, or 0 for the initial configuration. */
  readonly index: number
  readonly configuration: Configuration
}

/**
 * The membership configurations in a Raft log, from the last applied one onwards. The newest is in effect, even if
 * uncommitted (thesis section 4.1). Earlier ones are needed if its entry is overwritten, and for snapshots. The list
 * is short: one pending change, plus any that a follower has yet to apply.
 */
export class ConfigurationHistory {
  #versions: Version[]

  constructor(version: Version) {
    this.#versions = [version]
  }

  /** Starts from the snapshot's configuration or the initial one, and adds those in the later entries. */
  static restore({ snapshot, entries, initialConfiguration }: RestoredState): ConfigurationHistory {
    const history = new ConfigurationHistory(
      snapshot === undefined ? { index: 0, configuration: initialConfiguration } : snapshot,
    )
    const fromIndex = (snapshot?.index ?? 0) + 1
    history.appended(entries.filter(({ index }) => index >= fromIndex))
    return history
  }

  /** The configuration in effect. */
  get newest(): Version {
    return this.#versions.at(-1) as Version
  }

  /** The configuration in effect at `index`, which must not have been pruned. */
  at(index: number): Configuration {
    const version = this.#versions.findLast((candidate) => candidate.index <= index)
    assert(version !== undefined, 'a configuration is kept until a newer one is applied', { index })
    return version.configuration
  }

  /**
   * Whether `id` votes in the newest configuration, or in an earlier one while the newest is uncommitted. Such a
   * member may still be needed to commit its own removal (thesis section 4.2.2).
   */
  mayStillVote(id: NodeId, commitIndex: number): boolean {
    const versions = this.#versions
    for (let at = versions.length - 1; at >= 0; at--) {
      const { index, configuration } = versions[at] as Version
      if (isVoterOf(configuration, id)) return true
      if (index <= commitIndex) return false
    }
    return false
  }

  /** Records the configurations among new entries. Returns whether there were any. */
  appended(entries: readonly Entry[]): boolean {
    let hasOne = false
    for (const entry of entries) {
      if (entry.kind !== 'configuration') continue
      this.#versions.push({ index: entry.index, configuration: decodeConfiguration(entry.data) })
      hasOne = true
    }
    return hasOne
  }

  /** Drops the configurations from `index` on, after a truncation. Returns whether there were any. */
  truncatedFrom(index: number): boolean {
    if (this.newest.index < index) return false
    this.#versions = this.#versions.filter((version) => version.index < index)
    assert(this.#versions.length > 0, 'an applied configuration is not overwritten', { index })
    return true
  }

  /** Starts over after a snapshot has replaced the log. */
  reset(version: Version): void {
    this.#versions = [version]
  }

  /** Drops the configurations that were superseded at or before the applied `index`. */
  prune(index: number): void {
    if (this.#versions.length === 1) return
    const first = this.#versions.findLastIndex((version) => version.index <= index)
    if (first > 0) this.#versions.splice(0, first)
  }
}
