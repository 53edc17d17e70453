/** How an operating system keeps a second process out of a folder. The folder must exist. */
export interface LockMethod {
  /** Takes the lock, or returns the id of the process that holds it. The lock does not keep this process alive. */
  take(directory: string): Promise<{ release(): Promise<void> } | { readonly holder: number }>
  /** The id of the process that holds the lock, or `undefined` if the folder is free. */
  holder(directory: string): Promise<number | undefined>
}
