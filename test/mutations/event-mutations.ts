import type { Mutation } from './mutation.ts'

export const eventMutations: readonly Mutation[] = [
  {
    name: 'append-checks-its-version-only-by-a-read',
    file: 'blocks/topics/events/streams.ts',
    find: 'compare: [writtenAt(headKey, head.revision)],',
    replace: '',
    source: 'two commands that loaded the same version must not both be stored',
    expected: ['one-history', 'expected-failures'],
    recipe: 'events',
  },
  {
    name: 'projection-trusts-its-offset',
    file: 'blocks/topics/events/projection.ts',
    find: 'if (event.version <= position)',
    replace: 'if (false)',
    source: 'events that are read again after a crash are applied twice (marten#3059)',
    expected: ['projected-once', 'makes-progress'],
    recipe: 'events',
  },
  {
    name: 'feed-forgets-deletes-after-a-compaction',
    file: 'blocks/topics/feeds/feed-term.ts',
    find: 'for (const key of published.keys()) changes.push({ key, revision: content.revision })',
    replace: '',
    source: 'a new snapshot does not show what was deleted meanwhile (debezium#7811)',
    test: 'blocks/topics/feeds/feeds.test.ts',
  },
  {
    name: 'feed-saves-its-position-only-when-idle',
    file: 'blocks/topics/feeds/feed-term.ts',
    find: 'tx.put(key, saved)',
    replace: 'if (changes.length === 0) tx.put(key, saved)',
    source: 'a position that is not saved with its messages makes the next runner publish them again',
    expected: ['fed-once'],
    recipe: 'feeds',
  },
]
