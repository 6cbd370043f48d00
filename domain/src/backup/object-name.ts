export const OBJECT_NAME = /^(?=.{1,200}$)(\w[\w.-]*\/)*\w[\w.-]*$/;

/** Holdfast stores no other names, and repositories refuse to remove them. A listing may still have some. */
export const isObjectName = (name: string): boolean => OBJECT_NAME.test(name);
