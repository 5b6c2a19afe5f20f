# Builds $(OUT)/scenario with hiredis, whose source is in $(LIBRARY)/hiredis.
OUT     ?= .
CFLAGS  ?= -O1 -g
CFLAGS  += -std=c23 -D_GNU_SOURCE -pthread -I$(LIBRARY)
LDLIBS  := -lssl -lcrypto -lm
SOURCES := scenario.c steps.c permits.c long_wait.c security.c helpers.c
OBJECTS := $(patsubst %,$(OUT)/%.o,alloc async hiredis net read sds ssl)

$(OUT)/scenario: $(SOURCES) scenario.h Makefile $(OBJECTS)
	$(CC) $(CFLAGS) -Wall -Wextra -Werror $(LDFLAGS) -o $@ $(SOURCES) $(OBJECTS) $(LDLIBS)

$(OUT)/%.o: $(LIBRARY)/hiredis/%.c
	$(CC) $(CFLAGS) -c -o $@ $<
