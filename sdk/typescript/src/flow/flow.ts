/** What the function of a flow makes its calls with. */
export interface Flow {
  readonly id: string;
}
