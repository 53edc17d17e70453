// The types of a block's lazily loaded parts. The published types name them, so this file imports nothing.

/** The type of `plugin` is left open, which keeps the server's libraries out of the published types. */
export type ServerModule = Promise<{ readonly plugin: object }>

/** Adds a command to its parent. The parent's type is left out, because users do not have commander. */
export type LateCommand = Promise<(parent: never) => void>
