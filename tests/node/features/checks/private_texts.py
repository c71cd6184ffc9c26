"""The texts of commands that need no check before publishing, as `Record.field,field`, with the reason."""

REASONS = {
    "only its author reads it": """
        AddLinkedPost.name AddPasskey.name Address.text Client.device DescribeSession.device FollowTag.tag
        UnfollowTag.tag MakeApiKey.name PutCollection.name QueueMail.to
        CreateWebhook.url,topic,types,keys,description ChangeWebhook.url,types,keys,description
        PhotoDescription.title,caption,keywords,alt OpenTerminalSession.device
        NewKeywords.keywords MediaMore.name,keywords,caption NameMedium.name Sidecar.caption,keywords
        ImportedTexts.name,keywords,caption AddFolderFile.stamp Sidecar.taken
    """,
    "only moderators and admins read it, and it may have to quote forbidden words": """
        Appeal.text Application.answer,email ForwardReport.text InviteAsMember.note MakeReport.text
        EntryReported.text
        ReportMessage.text Review.text PictureChecks.text AuditEntry.subject,detail,address
    """,
    "moderators and admins write it": """
        Announce.title,text DecideApplication.reason DecideSuspension.reason Decision.reason
        HoldContent.username,reason ImportAccount.username,display_name,group MakeHashList.name
        MakeInvitation.note NewWord.entry,message PublishText.text RemoveComment.reason RemovePost.reason
        RemoveForbiddenWords.entries ServerRule.comment SetServerRules.rules SetTagRule.tag
    """,
    "the identity provider names it, to its owner and admins": """
        Confirmation.email Identity.issuer,subject SetIssuer.issuer
    """,
    "an app names itself, to the member who signs in with it": "Registration.name,website",
    "it repeats a part of a marked text": """
        Choices.warning CreateCaptionedAlbumPost.hashtags CreatePhoto.hashtags CreatePost.hashtags
        MakeDescribedUpload.hashtags Retracted.location,date
        EditHeldPost.hashtags EditPosts.hashtags
        EditPost.hashtags ImportPost.hashtags PromisePost.hashtags StorePost.hashtags ExpectForeignText.text
        JoinGroup.topic_name OpenQueue.topic_name GroupChoices.folded_name EntryFields.folded_title
        EntryTexts.title,description
    """,
    "others get it only inside the uploaded file, whose content is not compared": """
        PhotoDescription.creator,copyright
    """,
    "programs exchange it, like the records of a topic": """
        CommitOffsets.member FinishRecords.reason JoinGroup.group,member KeepKafkaMember.member LogOffset.note
        JoinKafkaGroup.group,member,client,host,protocol_type LeaveKafkaGroup.members OpenKafkaGroup.group
        OpenQueue.group Protocol.name SyncKafkaGroup.member,assignments AlbumPhotoMore.batch
    """,
    "it is an address or a key": """
        AnnounceKafkaListener.host ChooseFederation.aliases GrantCode.redirect_uri,challenge
        MoveAccount.target NewFile.url,poster NoteMove.target NoteRecipient.actor,inbox PublicKey.id,pem
        RedeemCode.redirect_uri,challenge RefuseFollow.follow Registration.redirect_uris RemoteFile.url,poster
        RemoteAccount.actor,inbox,shared_inbox,outbox,followers,page,aliases,moved_to
        RemoteFollow.follow,actor,inbox RemoteObject.url,page,replies SavePositions.hosts
        SaveStatuses.statuses StoreActor.avatar StoreKey.public_key Subscribe.endpoint
    """,
    "the node writes it": """
        ChangeAudiences.albums
        PictureVector.model
        AlertAdmin.detail ClaimJob.worker DerivedBlob.name EndLinkedPost.reason EndOrder.node,trouble
        FailArchive.reason FailJob.reason FailStep.reason GivenUp.reason HoldOrder.domain,node,challenge
        Letter.subject,text ReportMail.reason Result.message,reason SaveDeliveries.paused ServerStatus.reason
        Schedule.node,destination,claim,unchecked,last,cause,detail Video.failure,taken
    """,
    "it has a fixed format or one of a few values": """
        AgreeForGuests.version
        AgreeToReach.version AppChoices.alerts,policy AuditEntry.event Choices.date CreateTopic.creators
        Decision.actions EndKeys.purposes FinishRecords.result ForgetActions.actions GrantCode.scopes
        HandOver.audiences MediaMore.alt_for
        ImportPost.comment_audiences MakeApiKey.scope MakeHashList.counts MediaMore.caption_sizes
        NotificationSettings.off,followed_only,time_zone PublishText.name ReactToStory.reaction
        PhotoFacts.aperture,shutter_speed,taken,focal_length,typed Registration.scopes ReplaceKeys.purposes
        Repost.reach Result.type Review.source ServerRule.level SetFacts.names SetMarker.timeline
        SetRights.downloads SetTagRule.rule StoreLogo.pictures Terms.sale TopicSettings.readers,writers
        CompleteJob.raw_type ReplaceVariants.raw_type StoreActor.on_web AddLogo.pictures *.class_name
        AlbumChoices.date SetTimesTaken.taken
        *.audience,category,kind,language,license,mime,outcome,password_hash,placeholder,role,shows,standing
    """,
}
PRIVATE = {
    f"{record}.{field}"
    for names in REASONS.values()
    for record, fields in (name.split(".") for name in names.split())
    for field in fields.split(",")
}
