// A module for the tests that does nothing. Like every module, it refuses to load if its name is taken.
int RedisModule_OnLoad(void *context, void *args, int count) {
	int (*find)(const char *, void *) = *(void **)context;
	int (*taken)(const char *);
	void (*describe)(void *, const char *, int, int);
	find("RedisModule_IsModuleNameBusy", &taken);
	find("RedisModule_SetModuleAttribs", &describe);
	if (taken("idle")) return 1;
	describe(context, "idle", 1, 1);
	return 0;
}
