// Each query twice: as a pipeline, and in Flink's SQL. Rows have the same fields on both sides.
import { type Aggregate, aggregates, type Stream } from 'althing/streams'
import type { Auction, Bid, Person, Tables } from './events.ts'

type From = <Name extends keyof Tables>(table: Name) => Stream<Tables[Name]>

export interface Query {
  readonly about: string
  readonly pipeline: (from: From) => Stream<unknown>
  /** Of the result. */
  readonly columns: string
  readonly sql: string
}

type Seller = Pick<Person, 'name' | 'city' | 'state'>

const tumbling = (table: string, seconds: number): string =>
  `TABLE(TUMBLE(TABLE ${table}, DESCRIPTOR(ts), INTERVAL '${seconds}' SECOND))`
const sameWindow = 'a.window_start = b.window_start AND a.window_end = b.window_end'

/** All that share the highest score. */
function highest<Data>(score: (data: Data) => number) {
  return { ...aggregates.top(1, score, { withTies: true }), combine: true }
}

const nameAndSale: Aggregate<string | true, { name?: string; hasSold?: true }> = {
  initial: () => ({}),
  add: (total, data) => (data === true ? { ...total, hasSold: true } : { ...total, name: data }),
  merge: (a, b) => ({ ...a, ...b }),
  combine: true,
}

export const queries: Readonly<Record<string, Query>> = {
  q1: {
    about: 'convert each price',
    pipeline: (from) => from('bid').map((bid) => ({ ...bid, price: (908 * bid.price) / 1_000 })),
    columns: 'auction BIGINT, bidder BIGINT, price DECIMAL(23, 3), `at` BIGINT, extra STRING',
    sql: 'SELECT auction, bidder, 0.908 * price, `at`, extra FROM bid',
  },
  q2: {
    about: 'select bids',
    pipeline: (from) =>
      from('bid')
        .filter(({ auction }) => auction % 123 === 0)
        .map(({ auction, price }) => ({ auction, price })),
    columns: 'auction BIGINT, price BIGINT',
    sql: 'SELECT auction, price FROM bid WHERE MOD(auction, 123) = 0',
  },
  q3: {
    about: 'join sellers, without a time limit',
    pipeline: (from) =>
      from('person')
        .filter(({ state }) => state === 'OR' || state === 'ID' || state === 'CA')
        .map(({ id, name, city, state }) => [id, { name, city, state }] as const)
        .union(
          from('auction')
            .filter(({ category }) => category === 10)
            .map(({ seller, id }: Auction) => [seller, id] as const),
        )
        .keyBy(([person]) => person)
        .process<{ seller?: Seller; waiting: number[] }, unknown>('sellers', {
          onEvent([, data], context) {
            const state = context.state ?? { waiting: [] }
            if (typeof data === 'number') state.waiting.push(data)
            else state.seller = data
            if (state.seller !== undefined)
              for (const id of state.waiting.splice(0)) context.emit({ ...state.seller, id })
            context.state = state
          },
        }),
    columns: 'name STRING, city STRING, state STRING, id BIGINT',
    sql: `SELECT p.name, p.city, p.state, a.id FROM auction a JOIN person p ON a.seller = p.id
      WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA')`,
  },
  q5: {
    about: 'most bids in a sliding window',
    pipeline: (from) =>
      from('bid')
        .keyBy(({ auction }) => auction)
        .window('bids', { size: '10s', every: '2s' }, aggregates.count())
        .map(({ key, endMs, value }) => ({ auction: Number(key), bids: value, endMs }))
        .keyBy(({ endMs }) => endMs)
        .window(
          'most',
          { size: '2s' },
          highest<{ readonly bids: number }>(({ bids }) => bids),
        )
        .flatMap(({ value }) => value),
    columns: 'auction BIGINT, bids BIGINT, endMs TIMESTAMP(3)',
    sql: `WITH counts AS (
        SELECT auction, COUNT(*) AS bids, window_time AS ts
        FROM TABLE(HOP(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
        GROUP BY auction, window_start, window_end, window_time)
      SELECT a.auction, a.bids, a.window_end
      FROM (SELECT * FROM ${tumbling('counts', 2)}) a
      JOIN (SELECT MAX(bids) AS most, window_start, window_end FROM ${tumbling('counts', 2)} GROUP BY window_start, window_end) b
      ON ${sameWindow} AND a.bids = b.most`,
  },
  q7: {
    about: 'highest bids in a tumbling window',
    pipeline: (from) =>
      from('bid')
        .keyBy(() => 'all')
        .window(
          'highest',
          { size: '10s' },
          highest<Bid>(({ price }) => price),
        )
        .flatMap(({ value }) => value),
    columns: 'auction BIGINT, bidder BIGINT, price BIGINT, `at` BIGINT, extra STRING',
    sql: `SELECT a.auction, a.bidder, a.price, a.\`at\`, a.extra
      FROM (SELECT * FROM ${tumbling('bid', 10)}) a
      JOIN (SELECT MAX(price) AS most, window_start, window_end FROM ${tumbling('bid', 10)} GROUP BY window_start, window_end) b
      ON ${sameWindow} AND a.price = b.most`,
  },
  q8: {
    about: 'new people who sell in the same window',
    pipeline: (from) =>
      from('person')
        .keyBy(({ id }) => id)
        .map(({ name }) => name)
        .union(
          from('auction')
            .keyBy(({ seller }) => seller)
            .map(() => true as const),
        )
        .keyBy()
        .window('sellers', { size: '10s' }, nameAndSale)
        .filter(({ value }) => value.name !== undefined && value.hasSold)
        .map(({ key, startMs, value }) => ({ id: Number(key), name: value.name, startMs })),
    columns: 'id BIGINT, name STRING, startMs TIMESTAMP(3)',
    sql: `SELECT a.id, a.name, a.window_start
      FROM (SELECT id, name, window_start, window_end FROM ${tumbling('person', 10)} GROUP BY id, name, window_start, window_end) a
      JOIN (SELECT seller, window_start, window_end FROM ${tumbling('auction', 10)} GROUP BY seller, window_start, window_end) b
      ON ${sameWindow} AND a.id = b.seller`,
  },
  q11: {
    about: 'bids in each session',
    pipeline: (from) =>
      from('bid')
        .keyBy(({ bidder }) => bidder)
        // A pause of exactly the gap ends a session here, and not in Flink.
        .window('sessions', { gap: 10_001 }, aggregates.count())
        .map(({ key, startMs, endMs, value }) => ({
          bidder: Number(key),
          bids: value,
          startMs,
          endMs: endMs - 1,
        })),
    columns: 'bidder BIGINT, bids BIGINT, startMs TIMESTAMP(3), endMs TIMESTAMP(3)',
    sql: `SELECT bidder, COUNT(*), window_start, window_end
      FROM TABLE(SESSION(TABLE bid PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
      GROUP BY bidder, window_start, window_end`,
  },
}
