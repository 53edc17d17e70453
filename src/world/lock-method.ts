/** How an operating system keeps a second process out of a folder. The folder must exist. */
export interface LockMethod {
  /** Takes the lock, or gives the id of the process that has it. The lock does not keep this process alive. */
  take(directory: string): Promise<{ release(): Promise<void> } | { readonly holder: number }>
  /** `undefined` when the folder is free. */
  holder(directory: string): Promise<number | undefined>
}
