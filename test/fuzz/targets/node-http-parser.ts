import { createRequire } from 'node:module'

type Callbacks = Record<number, (...values: never[]) => unknown>
export type NodeParser = Callbacks & {
  initialize(type: number, resource: object, maxHeadBytes: number, lenientFlags: number): void
  execute(bytes: Buffer): number | Error
  close(): void
}

/** The parser behind `node:http`. */
export const { HTTPParser, methods } = createRequire(import.meta.url)('node:_http_common') as {
  readonly HTTPParser: { new (): NodeParser } & Readonly<Record<string, number>>
  readonly methods: readonly string[]
}
