// An ORM that is built on a borrowed connection sends its own BEGIN and COMMIT. The database has no nested
// transactions, so that COMMIT would end ours early. This module turns such statements into savepoints.

const controlStatement =
  /^\s*(begin|start|commit|end|rollback|abort)\b(?:\s+(?:work|transaction)\b)?([a-z\s,]{0,100});?\s*$/i
const isolationMode = /isolation\s+level\s+(serializable|\w+\s+\w+)/i
/** The methods of `mysql2` that send a control statement, each with that statement. */
const shortcuts = new Map<unknown, string>([
  ['beginTransaction', 'begin'],
  ['commit', 'commit'],
  ['rollback', 'rollback'],
])

export class Savepoints {
  readonly #isPostgres: boolean
  readonly #open: string[] = []
  #count = 0
  /** The savepoint that the previous statement released. If that failed, the ORM rolls it back next. */
  #released: string | undefined
  /** True once the user has ended the outer transaction with an explicit statement. */
  #hasEnded = false

  constructor(dialect: string) {
    this.#isPostgres = dialect === 'postgres'
  }

  /** The statement to send in place of `sql`. */
  translate(sql: string): string {
    const released = this.#released
    this.#released = undefined
    const [, verb, modes = ''] = controlStatement.exec(sql) ?? []
    if (verb === undefined || this.#hasEnded) return sql
    if (/begin|start/i.test(verb)) return this.#begin(modes)
    // Statements such as "rollback to name" pass unchanged.
    if (modes.trim() !== '') return sql
    const isCommit = /commit|end/i.test(verb)
    const name = isCommit ? this.#open.pop() : (this.#open.pop() ?? released)
    this.#hasEnded = name === undefined
    if (name === undefined) return sql
    if (isCommit) this.#released = name
    return `${isCommit ? 'release' : 'rollback to'} savepoint ${name}`
  }

  #begin(modes: string): string {
    const name = `althing_${++this.#count}`
    this.#open.push(name)
    if (!this.#isPostgres) return `savepoint ${name}`
    // PostgreSQL fails this if the outer transaction has already run at another level.
    const [level] = isolationMode.exec(modes) ?? []
    const before = level === undefined ? '' : `set transaction ${level}; `
    return `${before}savepoint ${name}${/read\s+only/i.test(modes) ? '; set transaction read only' : ''}`
  }
}

/** A view of a `pg` or `mysql2` connection in a transaction, on which further transactions nest. */
export function withNesting<Connection>(connection: Connection, dialect: string): Connection {
  const savepoints = new Savepoints(dialect)
  const translated = (query: unknown): unknown => {
    if (typeof query === 'string') return savepoints.translate(query)
    const field = dialect === 'postgres' ? 'text' : 'sql'
    const given: unknown = Reflect.get(Object(query), field)
    const sql = typeof given === 'string' ? savepoints.translate(given) : given
    return sql === given ? query : { ...(query as object), [field]: sql, name: undefined }
  }
  return new Proxy(connection as Connection & { query(sql: unknown): unknown }, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name)
      if (typeof member !== 'function' || name === 'constructor') return member
      // An ORM releases the connection after each use, but our transaction still needs it.
      if (name === 'release') return () => {}
      if (shortcuts.has(name)) return () => target.query(translated(shortcuts.get(name)))
      if (name !== 'query' && name !== 'execute') return member.bind(target)
      return (query: unknown, ...rest: unknown[]) => member.call(target, translated(query), ...rest)
    },
  })
}
